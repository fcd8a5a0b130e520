/* What check.c and model.c remember of a run. */
#ifndef TESTS_CLUSTER_CHECK_H
#define TESTS_CLUSTER_CHECK_H

#include "tests/sim/check_answers.h"
#include "tests/sim/guest.h"
#include "tests/sim/key_map.h"
#include "wire/entry.h"

/* A database after one accepted transaction. */
struct model_state {
    struct position position;
    uint64_t sum;
    uint32_t pages;
};

struct model_part {
    struct model_part *next;
    struct token token;
    uint32_t number;
    size_t len;
    uint8_t bytes[];
};

/* A database in one of the groups: while it moves it is in two. */
struct model_in {
    bool here, frozen;
    char name[DB_NAME_MAX + 1];
    struct position position;
    bool has_left;    /* It has moved from this group at least once. */
    uint64_t arrived; /* The entry with this index last adopted it. */
};

/* What was enrolled once, under whatever name. */
struct model_db {
    struct uuid uuid;
    bool dropped;
    unsigned place; /* of its file, on every node */
    struct model_in in[SIM_SHARDS];
    struct position position; /* the newest */
    uint64_t imported;        /* This is the txid of the last import, or 0. */
    uint64_t acknowledged;    /* the newest txid that a session was told */
    uint64_t synced[SIM_NODES_MAX]; /* Each node's file has synced this txid. */
    uint64_t compacted[SIM_NODES_MAX]; /* Each node's log begins after it. */
    uint64_t visible[SIM_NODES_MAX];   /* Each node has reported this txid. */
    uint64_t shown; /* Up to this txid, "on one disk" was shown. */
    struct {
        uint64_t key, txid;
    } instance; /* This is the last commit of a singleton. */
    struct file_state now;
    struct model_state *states; /* by txid */
    size_t cap;
    struct model_part *parts;
};

/* What was applied at an index, and what its group's databases were then. */
struct applied {
    uint64_t hash; /* 0: nothing */
    uint64_t dbs;  /* model_hash */
};

struct log {
    struct applied *entries; /* by index */
    size_t cap;
    uint64_t last;
};

/* The members of a group: 1 + RAFT_VOTER and the like, by node number; 0: none.
 */
struct conf {
    uint64_t index;
    uint8_t role[SIM_NODES_MAX];
};

/* Of a group: what leaves it, and the last move of each other group that it has
 * decided about. */
struct model_moves {
    uint64_t number;
    bool active;
    struct model_db *db;
    char name[DB_NAME_MAX + 1];
    uint64_t decided[SIM_SHARDS];
};

#define LOG_SEEN_KEYS 6

/* What check_members.c last found in one log of a node. */
struct log_seen {
    uint64_t key[LOG_SEEN_KEYS]; /* The log is unchanged while these are. */
    bool is_stored; /* The whole log is on the disk, and `last` is valid. */
    struct conf last;
};

struct check {
    uint64_t index; /* This is the entry that the model is applying. */
    struct log_seen seen[SIM_NODES_MAX][SIM_SHARDS];
    struct map leaders;  /* of a group's term: node id */
    struct map written;  /* of a group's index and term: hash of the entry */
    struct map accepted; /* of a database's token: txid */
    struct map failed;   /* tokens that were told to have failed */
    struct map votes;    /* of a node, group and term: for whom */
    struct answers answers;
    struct conf confs[SIM_SHARDS];   /* the last committed */
    uint64_t conf_terms[SIM_SHARDS]; /* These terms committed `confs`. */
    /* A group that has a node whose store is lost. */
    bool stale[SIM_NODES_MAX][SIM_SHARDS];
    struct log logs[SIM_SHARDS];
    struct model_moves moves[SIM_SHARDS];
    struct {
        bool active;
        uint64_t releases[CATALOG_BUCKETS];
        struct map decided; /* The tokens of all commands. */
        uint64_t n_decided;
    } catalog[SIM_SHARDS];
    uint64_t epochs[SIM_SHARDS];
    struct {
        unsigned place;          /* This database has the role. */
        struct map predecessors; /* Each instance replaces this one. */
        struct map succeeded;    /* A successor of these has started. */
        struct map writers;      /* This instance has proposed a token. */
        struct map origins;      /* The number of each instance's database. */
        struct map uploads;      /* A token follows these files (mirror.c). */
    } singleton;
    struct model_db **dbs; /* as they were enrolled */
    unsigned n_dbs;
    struct file_state *brought; /* by programs */
    unsigned n_brought;
    struct foreign *foreign;          /* check_files.c owns this list. */
    struct watched_file *parts_files; /* parts_files.c owns this list. */
    struct map imports; /* These imports were accepted, by number. */
};

/* ---- model.c ------------------------------------------------------------- */

/* The next committed entry of a group. */
void model_apply(struct sim *s, unsigned group, const void *bytes, size_t len);
uint64_t token_key(const struct model_db *m, const struct token *t);
/* NULL: there never was one. */
struct model_db *model_find(const struct check *c, const struct uuid *uuid);
/* What the cluster has for a place; NULL: nothing, or no more. */
struct model_db *model_at(const struct check *c, unsigned place);
bool model_is_taken(const struct check *c, unsigned group, const char *name);
void model_drop_parts(struct model_db *m);
void model_release(struct check *c, unsigned group, const char *name);
/* ENTRY_MOVE and those that follow it (model_moves.c). */
void model_move(struct sim *s, unsigned group, const struct entry *e);
/* Of one database, as a group has it. All of a group are added up. */
uint64_t model_hash(const char *name, const struct uuid *uuid,
                    const struct position *p, uint64_t sum, uint32_t pages,
                    bool frozen);
uint64_t model_hash_group(const struct check *c, unsigned group);
/* NULL: that transaction never was. */
const struct model_state *model_state(const struct model_db *m, uint64_t txid);
void model_free(struct check *c);

/* ---- check_disks.c ------------------------------------------------------- */

/* Records whether a node shows the database as on one disk. */
void check_disks_shown(struct sim *s, const struct machine_db *shown);
/* A snapshot has replaced the node's log up to `txid` of the database. */
void check_disks_compacted(struct sim_node *n, const struct uuid *db,
                           uint64_t txid);

/* ---- check_files.c ------------------------------------------------------- */

void check_files_free(struct check *c);

/* ---- check_singleton.c --------------------------------------------------- */

/* `m` has just accepted the transaction whose token has this key. */
void check_instance_accepted(struct sim *s, struct model_db *m, uint64_t token);

/* ---- check.c ------------------------------------------------------------- */

/* All nodes are put back: what was applied up to `upto` holds, by group, and
 * the rest may never have been. Not while there are databases. */
void check_put_back(struct sim *s, const uint64_t upto[SIM_SHARDS]);

#endif
