/* The tokens of followers, as shard 0 stores them, and the entry that adds or
 * revokes one. FORMATS.md has the layouts. Pure. */
#ifndef WIRE_FOLLOWER_TOKEN_H
#define WIRE_FOLLOWER_TOKEN_H

#include <limits.h>
#include <stdint.h>
#include <string.h>

#include "base/buf.h"
#include "base/limits.h"
#include "wire/tenure.h"
#include "wire/unpack.h"

#define FOLLOWER_TOKENS_MAX 1024u
#define FOLLOWER_KEY_BYTES 32u
#define FOLLOWER_LABEL_MAX 64
/* The names of one token. All tokens must fit into the snapshot of shard 0. */
#define FOLLOWER_NAMES_MAX 16u
#define FOLLOWER_NAMES_BYTES 512

struct follower_token {
    uint64_t id; /* Random and not 0. It travels unencrypted. */
    uint8_t key[FOLLOWER_KEY_BYTES];
    char label[FOLLOWER_LABEL_MAX + 1];
    /* Names of databases and patterns of paths, separated by line feeds. */
    char names[FOLLOWER_NAMES_BYTES];
    /* The tenure of each name, or TENURE_ANY, which a pattern always has. */
    uint64_t tenures[FOLLOWER_NAMES_MAX];
    bool has_ended; /* No name has its tenure any more. It is not stored. */
};

/* A loop over the names and patterns of a token. */
struct follower_names {
    const char *rest;
    unsigned index;
    char text[FOLLOWER_NAMES_BYTES];
};

static inline struct follower_names follower_names_of(const char *names)
{
    return (struct follower_names){.rest = names, .index = UINT_MAX};
}

/* Sets `index` and `text` to the next name. Returns false at the end. */
bool follower_names_next(struct follower_names *n);

static inline bool follower_name_is_pattern(const char *text)
{
    return strpbrk(text, "*?[") != NULL;
}

/* Returns true for 1 to FOLLOWER_NAMES_MAX valid names and patterns. */
bool follower_names_valid(const char *names);

/* The live tokens, oldest first. A zeroed table is empty. */
struct follower_tokens {
    uint64_t version; /* The number of changes so far. */
    unsigned count;
    struct follower_token *all;
};

/* The entry has an effect only on version `base` of the table. A proposal that
 * arrives twice therefore cannot bring a revoked token back. */
struct entry_follower_token {
    uint64_t base;
    bool revokes;
    struct follower_token token;
};

bool follower_label_valid(const char *label);

/* One token, as one array. The decoder sets u->err. */
void follower_token_pack(struct buf *out, const struct follower_token *t);
void follower_token_unpack(struct unpack *u, struct follower_token *t);

/* Returns 0 or out->err. */
int entry_encode_follower_token(const struct entry_follower_token *e,
                                struct buf *out);
/* Reads the fields after the kind and the version. */
int entry_decode_follower_token(struct unpack *u, uint32_t fields,
                                struct entry_follower_token *e);

/* Does nothing if the base is outdated, or if a new token's id or label is in
 * use or the table is full. */
void follower_tokens_apply(struct follower_tokens *t,
                           const struct entry_follower_token *e);
/* Appends a token without any check. */
void follower_tokens_add(struct follower_tokens *t,
                         const struct follower_token *token);
/* Leaves the table empty, at version 0. */
void follower_tokens_close(struct follower_tokens *t);

/* These return NULL, or a token that is borrowed until the next change. */
const struct follower_token *follower_tokens_find(
    const struct follower_tokens *t, uint64_t id);
const struct follower_token *follower_tokens_find_label(
    const struct follower_tokens *t, const char *label);

#endif
