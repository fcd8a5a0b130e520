/* A snapshot of a group's state machine: what the log said up to some index,
 * without the pages. It takes the place of the log before that index.
 *
 * msgpack, FORMATS.md has the layout. Pure. */
#ifndef WIRE_SNAPSHOT_H
#define WIRE_SNAPSHOT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/limits.h"
#include "wire/catalog.h"
#include "wire/follower_token.h"
#include "wire/ids.h"
#include "wire/member.h"
#include "wire/moves.h"
#include "wire/name_reservation.h"
#include "wire/role_move.h"
#include "wire/singleton.h"
#include "wire/unpack.h"

/* Version 2 adds `moves`, version 3 adds `features` and `catalog`, version
 * 4 allows extended database records, version 5 adds paths, version 6 adds
 * vacant votes, version 7 adds drops, version 8 adds the epoch, version 9
 * adds former names, version 10 allows a count of chmods, version 11 adds
 * the tokens of followers and the moves of roles, version 12 adds name
 * reservations, and version 13 adds tenures. Release 1.3.0 cannot read the last
 * two, so the encoder writes the oldest version from 11 on that can hold the
 * state. */
#define SNAPSHOT_VERSION 1
#define SNAPSHOT_VERSION_MOVES 2
#define SNAPSHOT_VERSION_CATALOG 3
#define SNAPSHOT_VERSION_EXTENDED 4
#define SNAPSHOT_VERSION_PATHS 5
#define SNAPSHOT_VERSION_VACANCIES 6
#define SNAPSHOT_VERSION_DROPS 7
#define SNAPSHOT_VERSION_EPOCH 8
#define SNAPSHOT_VERSION_FORMER_NAMES 9
#define SNAPSHOT_VERSION_CHMODS 10
#define SNAPSHOT_VERSION_TOKENS 11
#define SNAPSHOT_VERSION_RESERVATIONS 12
#define SNAPSHOT_VERSION_TENURES 13

struct snapshot_head {
    struct uuid cluster; /* none: not named yet, or not group 0 */
    uint32_t shards;     /* with a cluster */
    struct registry registry;
    struct moves moves;
    uint64_t features;
    struct catalog_state catalog;
    uint64_t epoch;
    /* The encoder borrows `all`. The decoder sets `packed` instead, from which
     * former_name_unpack() reads them. */
    struct {
        unsigned count;
        const struct former_name *all;
        struct unpack packed;
    } former_names;
    /* The encoder borrows `tokens.all`. The decoder sets `packed_tokens`
     * instead, from which follower_token_unpack() reads them. */
    struct follower_tokens tokens;
    struct unpack packed_tokens;
    struct role_moves role_moves; /* Likewise, with role_move_unpack(). */
    struct unpack packed_role_moves;
    struct name_reservations name_reservations; /* Likewise. */
    struct unpack packed_name_reservations;
    uint32_t n_dbs;
};

struct snapshot_db {
    char name[DB_NAME_MAX + 1];
    struct uuid db;
    struct position position;
    uint32_t page_size; /* bytes; 0: still without content */
    uint32_t pages;
    uint64_t checksum;
    uint64_t enrolled_by; /* node id */
    bool born_empty;
    uint64_t holders[NODES_MAX]; /* node ids */
    unsigned n_holders;
    /* Who took the database to the last `n_ring` positions, oldest first; the
     * last one is `position`. */
    struct {
        uint64_t hash;
        struct token token;
    } ring[TOKEN_RING];
    unsigned n_ring;
    struct singleton singleton;
    struct file_access access;
    char path[CATALOG_PATH_BYTES]; /* See struct machine_db. */
    uint64_t chmods;
    uint64_t tenure;
};

/* Append to `out`: one head, then n_dbs databases. Return 0 or out->err. */
int snapshot_encode_head(const struct snapshot_head *h, struct buf *out);
int snapshot_encode_db(const struct snapshot_db *db, struct buf *out);

/* Everything is checked: what decodes once does so again. Returns 0,
 * ERR_CORRUPT, ERR_TOO_BIG or ERR_VERSION. */
int snapshot_check(const void *bytes, size_t len);

/* Read what snapshot_check has accepted: the head, then head.n_dbs times a
 * database. */
void snapshot_begin(struct unpack *u, const void *bytes, size_t len,
                    struct snapshot_head *h);
void snapshot_next(struct unpack *u, struct snapshot_db *db);

#endif
