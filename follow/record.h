/* A *record* is all that a follower learns of a database apart from its pages.
 * It also decides which tokens may read the database. Pure. */
#ifndef FOLLOW_RECORD_H
#define FOLLOW_RECORD_H

#include "wire/file_access.h"
#include "wire/follower_token.h"

/* One committed state of a database. */
struct follower_version {
    struct position position;
    uint64_t checksum;
    uint32_t pages;
};

/* An empty database has no record. */
struct follower_record {
    struct uuid db;
    char name[DB_NAME_MAX + 1];
    char path[CATALOG_PATH_BYTES]; /* It is relative, and never empty. */
    uint64_t tenure;
    struct follower_version version;
    uint32_t page_size;
    struct file_access access;
    uint64_t chmods; /* As in struct machine_db. */
};

/* The decoder sets u->err. */
void follower_record_pack(struct buf *out, const struct follower_record *r);
void follower_record_unpack(struct unpack *u, struct follower_record *r);

/* Returns true if the records differ at most in their versions. */
bool follower_record_is_alike(const struct follower_record *a,
                              const struct follower_record *b);

/* Returns true if a pattern of the token matches the relative path. */
bool follower_token_matches(const struct follower_token *token,
                            const char *path);
/* Returns true if the token has the record's name and tenure, or a pattern that
 * matches its path. */
bool follower_token_grants(const struct follower_token *token,
                           const struct follower_record *r);

#endif
