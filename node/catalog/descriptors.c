/* The budget of descriptors, for a limit of L:
 *
 *   DESCRIPTORS_OWN   the Raft store, peers, the control pane and short uses
 *   L / 16            connections of programs, and databases in use
 *   L / 16            the same, followers, or databases from other nodes
 *   the rest          DESCRIPTORS_IDLE for each database */
#include "node/catalog/descriptors.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/resource.h>

#include "base/file_io.h"
#include "base/out_of_memory.h"
#include "node/catalog/db_state.h"
#include "node/changes/changes.h"
#include "node/core/catalog.h"
#include "node/sessions/server.h"
#include "pane/conditions.h"
#include "vfs/file/lock_store.h"

#define DESCRIPTORS_OWN 112u
#define RESERVE_PARTS 16u
/* A database in use has up to three more descriptors, so these databases take
 * at most half of the first reserve. */
#define OPEN_PARTS (6ull * RESERVE_PARTS)
#define OPEN_MIN 2u
#define REST_TICKS 2u
/* A node that is not ready by then releases the locks that it has inherited,
 * because they may be what it is waiting for. */
#define INHERITED_TICKS 30u
/* While programs use more databases than can stay open, each is likely to be
 * used again, and releasing its -shm would only cause page faults. */
#define CROWDED_RELEASE_TICKS 10u
/* An idle database maps its -shm and its -wal. */
#define MAPPINGS_IDLE 2u
#define MAPPINGS_OWN (2ull * SESSIONS_MAX)

struct descriptors {
    struct list open; /* Databases that can rest, least recently used first. */
    struct list mapped; /* Likewise, those whose -shm may be resident. */
    unsigned n_open;
    uint32_t ticks;
};

struct descriptors *descriptors_new(void)
{
    struct descriptors *d = must_alloc(sizeof *d);

    list_init(&d->open);
    list_init(&d->mapped);
    return d;
}

void descriptors_read_limits(struct process_limits *l)
{
    FILE *f = fopen("/proc/sys/vm/max_map_count", "re");
    struct rlimit limit;

    l->files =
        getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < INT32_MAX
            ? limit.rlim_cur
            : INT32_MAX;
    if (f != NULL) {
        if (fscanf(f, "%" SCNu64, &l->mappings) != 1) {
            l->mappings = INT32_MAX;
        }
        fclose(f);
    }
}

/* ---- resting ------------------------------------------------------------- */

/* Each of these conditions ends with a wake, and so with another step. */
static bool is_in_use(const struct database *db)
{
    return !list_empty(&db->sessions) || db->orphan != 0 ||
           !gate_is_idle(&db->copy.gate) || db->fetch != NULL;
}

static void leave_open(struct node *n, struct database *db)
{
    if (!list_empty(&db->descriptors->open)) {
        list_remove(&db->descriptors->open);
        n->descriptors->n_open--;
    }
}

void descriptors_forget(struct node *n, struct database *db)
{
    leave_open(n, db);
    list_remove(&db->descriptors->mapped);
}

static uint64_t most_open(const struct process_limits *l)
{
    return OPEN_MIN + l->files / OPEN_PARTS;
}

static struct database *oldest(const struct node *n)
{
    return LIST_ENTRY(n->descriptors->open.next, struct db_descriptors, open)
        ->db;
}

static void rest(struct node *n, struct database *db)
{
    leave_open(n, db);
    if (is_in_use(db)) {
        return;
    }
    if (db->apply != NULL) {
        apply_rest(db->apply);
    }
    server_rest(db);
    changes_rest(db);
}

void descriptors_step(struct node *n, struct database *db)
{
    struct descriptors *d = n->descriptors;

    descriptors_forget(n, db);
    if (is_in_use(db)) {
        return;
    }
    db->descriptors->used_tick = d->ticks;
    list_push(&d->open, &db->descriptors->open);
    list_push(&d->mapped, &db->descriptors->mapped);
    if (++d->n_open > most_open(&n->limits)) {
        rest(n, oldest(n));
    }
}

static void release_index(struct database *db)
{
    if (db->apply != NULL && !is_in_use(db)) {
        apply_release_index(db->apply);
    }
}

static void release_indexes(struct descriptors *d, uint32_t unused_ticks)
{
    struct list *l;

    while ((l = list_first(&d->mapped)) != NULL) {
        struct database *db = LIST_ENTRY(l, struct db_descriptors, mapped)->db;
        if (d->ticks - db->descriptors->used_tick < unused_ticks) {
            return;
        }
        list_remove(l);
        release_index(db);
    }
}

void descriptors_checked(struct database *db)
{
    if (list_empty(&db->descriptors->mapped)) {
        release_index(db);
    }
}

/* After a crash, a database can wait for minutes while others are scanned. */
static bool has_unopened_database(struct node *n)
{
    for_each_database (db, n) {
        if (db->copy.state == DB_OPENING && db->copy.open_failures == 0) {
            return true;
        }
    }
    return false;
}

void descriptors_tick(struct node *n)
{
    struct descriptors *d = n->descriptors;

    descriptors_read_limits(&n->limits);
    d->ticks++;
    lock_store_tick();
    if ((n->ready_said || d->ticks >= INHERITED_TICKS) &&
        lock_store_has_inherited() && !has_unopened_database(n)) {
        lock_store_release_inherited();
    }
    while (d->n_open > 0 &&
           d->ticks - oldest(n)->descriptors->used_tick >= REST_TICKS) {
        rest(n, oldest(n));
    }
    release_indexes(d, d->n_open > most_open(&n->limits) / 2
                           ? CROWDED_RELEASE_TICKS
                           : REST_TICKS);
}

/* ---- limits -------------------------------------------------------------- */

static uint64_t share(uint64_t all, uint64_t kept, unsigned each)
{
    return all > kept ? (all - kept) / each : 0;
}

uint64_t descriptors_spare(const struct node *n)
{
    return n->limits.files / RESERVE_PARTS;
}

/* Returns how many databases the node may host, and describes the limit. */
static uint64_t most_databases(const struct process_limits *l, bool exists,
                               char *why, size_t size)
{
    uint64_t reserve = (exists ? 1 : 2) * (l->files / RESERVE_PARTS);
    uint64_t by_files =
        share(l->files, DESCRIPTORS_OWN + reserve, DESCRIPTORS_IDLE);
    uint64_t by_mappings = share(
        l->mappings, exists ? MAPPINGS_OWN / 2 : MAPPINGS_OWN, MAPPINGS_IDLE);

    if (by_files <= by_mappings && by_files < DATABASES_MAX) {
        snprintf(why, size,
                 "its limit of %" PRIu64 " open files allows %" PRIu64
                 ". Raise the limit (LimitNOFILE= or ulimit -n)",
                 l->files, by_files);
        return by_files;
    }
    if (by_mappings < DATABASES_MAX) {
        snprintf(why, size,
                 "the limit of %" PRIu64 " memory mappings allows %" PRIu64
                 ". Raise the limit (sysctl vm.max_map_count)",
                 l->mappings, by_mappings);
        return by_mappings;
    }
    snprintf(why, size, "the maximum is %d. Drop some, or use a second cluster",
             DATABASES_MAX);
    return DATABASES_MAX;
}

/* Databases that wait for their enrollment count too. */
static unsigned databases_of_shard(const struct node *n, unsigned shard)
{
    unsigned known = n->group[shard].machine.n_dbs;
    unsigned hosted = n->catalog->shard_counts[shard];

    return known > hosted ? known : hosted;
}

static void describe_shard(const struct node *n, unsigned shard, char *why,
                           size_t size)
{
    snprintf(why, size,
             "shard %u has %u databases, and the maximum is %u. Add shards: "
             "marmot shards %u",
             shard, databases_of_shard(n, shard), GROUP_DATABASES_MAX,
             2 * n->options->shards < SHARDS_MAX ? 2 * n->options->shards
                                                 : SHARDS_MAX);
}

/* Connections may have taken the descriptors that the budget leaves. The kernel
 * gives out the lowest free number, so all numbers below `fd` are in use. */
static bool has_spare_descriptors(const struct process_limits *l)
{
    int fd = open("/", O_PATH | O_CLOEXEC);

    close_if_open(fd);
    return fd >= 0 &&
           (uint64_t)fd + DESCRIPTORS_OWN / 2 + DESCRIPTORS_IDLE < l->files;
}

bool descriptors_refuse(const struct node *n, const char *name, bool exists,
                        char *why, size_t size)
{
    unsigned shard = placement_group(name, n->options->shards);
    char limit[160];

    if (catalog_count(n) >=
        most_databases(&n->limits, exists, limit, sizeof limit)) {
        snprintf(why, size, "this node hosts %u databases, and %s",
                 catalog_count(n), limit);
        return true;
    }
    if (!exists && databases_of_shard(n, shard) >= GROUP_DATABASES_MAX) {
        describe_shard(n, shard, why, size);
        return true;
    }
    if (!has_spare_descriptors(&n->limits)) {
        snprintf(why, size,
                 "this node has nearly used up its limit of %" PRIu64
                 " open files. Raise the limit (LimitNOFILE= or ulimit -n), or "
                 "let programs close unused connections",
                 n->limits.files);
        return true;
    }
    return false;
}

static bool is_nearly(uint64_t count, uint64_t most)
{
    return count * 10 >= most * 9;
}

void descriptors_conditions(const struct node *n, struct conditions *found)
{
    char limit[160];
    uint64_t most = most_databases(&n->limits, false, limit, sizeof limit);
    unsigned fullest = 0;

    if (is_nearly(catalog_count(n), most)) {
        bool full = catalog_count(n) >= most;

        conditions_add(
            found, full ? CONDITION_LIMIT_REACHED : CONDITION_LIMIT_NEAR,
            "new databases %s refused: this node hosts %u databases, and %s",
            full ? "are" : "will soon be", catalog_count(n), limit);
    }
    for (unsigned i = 1; i < n->options->shards; i++) {
        if (databases_of_shard(n, i) > databases_of_shard(n, fullest)) {
            fullest = i;
        }
    }
    if (is_nearly(databases_of_shard(n, fullest), GROUP_DATABASES_MAX)) {
        bool full = databases_of_shard(n, fullest) >= GROUP_DATABASES_MAX;

        describe_shard(n, fullest, limit, sizeof limit);
        conditions_add(found,
                       full ? CONDITION_LIMIT_REACHED : CONDITION_LIMIT_NEAR,
                       "some new databases %s refused: %s",
                       full ? "are" : "will soon be", limit);
    }
}
