/* What this node proves to its peers: that it has the secret that all of them
 * have, or a certificate of the authority that all of them know.
 *
 * The files are read again while the node runs, so both can be changed without
 * a stop. A connection keeps what it began with. Not thread-safe. */
#ifndef CONSENSUS_TRANSPORT_SECRETS_H
#define CONSENSUS_TRANSPORT_SECRETS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct secrets;

struct secrets_options {
    /* One or the other; copied. */
    const char *secret_file; /* the first line is used to dial, all count */
    const char *tls_dir;     /* with node.crt, node.key, ca.crt */
    bool plain;              /* connections without either are taken as well */
};

#define SECRET_CHARS 64 /* of one that secrets_make has made */

/* Returns 0, or < 0 with a line in `why`. */
int secrets_open(const struct secrets_options *options, struct secrets **out,
                 char *why, size_t size);
/* These two use pre-shared keys that are in no file, for followers. The first
 * can only dial. The second can only accept: `find` gets the name that a peer
 * offers, and returns false if it has no such key. They return 0 or -ENOMEM. */
struct key;
typedef bool (*secrets_find_cb)(void *data, const char *name, struct key *out);
int secrets_open_key(const struct key *key, struct secrets **out);
int secrets_open_table(secrets_find_cb find, void *data, struct secrets **out);
void secrets_close(struct secrets *s);

/* Take new files, if there are any; if they are no good the old ones stay in
 * use, and that is said once an hour. To be called every few seconds. */
void secrets_look(struct secrets *s);

bool secrets_take_plain(const struct secrets *s);
/* "psk" or "certificate". */
const char *secrets_kind(const struct secrets *s);
/* Seconds until the certificate is not valid any more; INT64_MAX: there is
 * none. */
int64_t secrets_expire_s(const struct secrets *s);

/* A new secret, as text. Returns 0, or < 0 when there are no random numbers. */
int secrets_make(char out[SECRET_CHARS + 1]);

/* For secure.c: what a new connection begins with. */
struct ssl_ctx_st *secrets_context(const struct secrets *s, bool dials);

#endif
