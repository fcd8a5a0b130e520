/* Changes to the catalog (which databases and shards exist) as transactions,
 * and the part of a shard's state that decides them.
 *
 * The rules are in replication/fsm/state_machine_catalog.c and the layouts in
 * FORMATS.md. Pure. */
#ifndef WIRE_CATALOG_H
#define WIRE_CATALOG_H

#include <stdint.h>

#include "base/buf.h"
#include "base/limits.h"
#include "wire/file_access.h"
#include "wire/ids.h"
#include "wire/moves.h"
#include "wire/tenure.h"
#include "wire/unpack.h"

/* A shard remembers the verdicts of this many recent commands. */
#define CATALOG_VERDICTS HISTORY_LENGTH(64u)
/* A shard remembers this many drops that no successor has followed. */
#define CATALOG_DROPS HISTORY_LENGTH(64u)
/* A prime, so that the names of one shard spread over all buckets. */
#define CATALOG_BUCKETS HISTORY_LENGTH(61u)
/* A shard remembers this many former names. */
#define FORMER_NAMES_MAX GROUP_DATABASES_MAX

enum change_action : uint8_t {
    CHANGE_ENROLL = 1,
    CHANGE_RECREATE, /* Drops a database that a program deleted on one host. */
    CHANGE_REPLACE,  /* Drops a database whose file was swapped on one host. */
    CHANGE_DROP,     /* This action and the next two are commands. */
    CHANGE_RENAME,
    CHANGE_SHARDS,
    /* Sets a struct former_name; `new_name` "" removes it. */
    CHANGE_FORMER_NAME,
    CHANGE_CHMOD /* Restricts the permissions of all copies to `access`. */
};

enum change_verdict : uint8_t {
    CHANGE_ACCEPTED = 1,
    CHANGE_MOVING,     /* A rename waits for the database's new shard. */
    CHANGE_STALE,      /* The state that the change was based on is gone. */
    CHANGE_NAME_TAKEN, /* The new name is in use, or belongs elsewhere. */
    CHANGE_BUSY,       /* The shard is moving a database. */
    CHANGE_NOT_ADOPTED /* The new shard refused a renamed database. */
};

/* In `to` of a DROP, this means that the proposer imports a successor next. */
#define DROP_FOR_IMPORT 1u
/* In `from` of a RENAME, this makes release 1.3.0 keep the former name in its
 * snapshots. */
#define RENAME_STORES_NAME 1u

/* Fields that an action does not use are zero or empty. */
struct entry_change {
    enum change_action action;
    struct uuid token; /* For ENROLL, this becomes the database's id. */
    uint64_t node;
    /* For a command, this is the `decided` count that the proposer saw. For
     * ENROLL and FORMER_NAME, it is the `releases` count of the name's bucket.
     * For CHMOD, it is the database's number of `chmods`. */
    uint64_t base;
    char name[DB_NAME_MAX + 1];
    struct uuid db;
    struct position position;       /* RECREATE and REPLACE. */
    char new_name[DB_NAME_MAX + 1]; /* RENAME; a DROP leaves it to the paths. */
    uint32_t from, to;         /* Shard counts; for RENAME `to` is a shard. */
    uint32_t page_size, pages; /* ENROLL, like the next field. */
    uint64_t checksum;
    struct file_access access; /* CHMOD and ENROLL have it. */
    struct rename_file file;   /* RENAME; ENROLL may have the path. */
    /* The node proposes the change with this stamp (wire/epoch.h), or 0. */
    uint64_t stamp;
};

struct catalog_verdict {
    struct uuid token;
    enum change_verdict verdict;
};

struct catalog_drop {
    struct uuid db;
    char name[DB_NAME_MAX + 1]; /* The database's paths keep it; or "". */
    uint64_t tenure; /* It is reserved for an import, or TENURE_NONE. */
};

/* A name that marmot rename has taken from the database `db`. */
struct former_name {
    char name[DB_NAME_MAX + 1];
    struct uuid db; /* This is none after marmot drop. */
    char new_name[DB_NAME_MAX + 1];
    bool confirmed; /* A CHANGE_FORMER_NAME has set it, so all nodes have it. */
};

struct catalog_state {
    bool active;      /* The shard has applied an ENTRY_CHANGE. */
    uint64_t decided; /* Command i has its verdict at i % CATALOG_VERDICTS. */
    struct catalog_verdict verdicts[CATALOG_VERDICTS];
    /* Counts, by hash bucket, how often a name in use has become free. */
    uint64_t releases[CATALOG_BUCKETS];
    /* The oldest is first. No verdict depends on them, so nodes may differ. */
    struct catalog_drop drops[CATALOG_DROPS];
    unsigned n_drops;
};

/* Returns true if the base of `e` is a release count. */
static inline bool change_is_based_on_name(const struct entry_change *e)
{
    return e->action == CHANGE_ENROLL || e->action == CHANGE_FORMER_NAME;
}

/* Appends the entry to `out`. Returns 0 or the error that is in out->err. */
int entry_encode_change(const struct entry_change *e, struct buf *out);
/* Decodes the fields after kind and version. Returns 0 or ERR_*. */
int entry_decode_change(struct unpack *u, uint32_t fields,
                        struct entry_change *e);

void catalog_state_pack(struct buf *out, const struct catalog_state *c);
/* Sets u->err on failure. */
void catalog_state_unpack(struct unpack *u, struct catalog_state *c);

void former_name_pack(struct buf *out, const struct former_name *f);
/* Sets u->err on failure. */
void former_name_unpack(struct unpack *u, struct former_name *f);

/* Returns the index of `name` in catalog_state.releases. */
unsigned catalog_bucket(const char *name);
/* Returns the verdict of a command, or 0 if the shard does not know it. */
enum change_verdict catalog_verdict_of(const struct catalog_state *c,
                                       const struct uuid *token);

#endif
