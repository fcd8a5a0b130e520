/* A token has what a new host needs to join a cluster, as one word. It includes
 * the secret. FORMATS.md defines it. */
#ifndef CLI_HOSTING_HOST_TOKEN_H
#define CLI_HOSTING_HOST_TOKEN_H

/* The token owns its texts. */
struct token_content {
    char *settings;     /* These lines of the configuration are shared. */
    char *secret;       /* This is the content of -secret-file. */
    char *user;         /* The node runs as this user. */
    char *archive_keys; /* This is the content of -archive-keys, or NULL. */
    char *name;         /* It is NULL for the default node. */
};

/* The caller frees the result. It is NULL if a text is not UTF-8. */
char *token_encode(const struct token_content *t);

/* Ignores white space, and any text before the token. Returns NULL, or a
 * sentence about the defect. */
const char *token_decode(const char *text, struct token_content *out);

void token_content_close(struct token_content *t);

#endif
