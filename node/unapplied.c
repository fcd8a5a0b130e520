/* Each shard's snapshot and log are replayed into a state machine in memory,
 * which writes no file. For every database, that gives the first version that
 * the log has and the newest one. A file is then identified by its checksum.
 *
 * A file is behind if its checksum is not the newest, but belongs to the first
 * version, to a transaction in the log, or to an earlier version that its
 * member file has noted.
 *
 * A file has a gap if the log cannot bring it up to date. Either the file is
 * missing or empty, and the log does not start from an empty database. Or the
 * file has the noted version, which is older than the first version, and no
 * shard's log has the transactions in between. Or the file is older than a
 * large transaction whose parts file is not here. */
#include "node/unapplied.h"

#include <stdlib.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "base/probe.h"
#include "node/core/catalog.h"
#include "node/large/parts_file.h"
#include "replication/fsm/silent_events.h"
#include "replication/fsm/state_machine.h"
#include "vfs/file/apply.h"
#include "vfs/file/checksum.h"

/* A database has this as its `local`. */
struct replayed {
    struct db_version first; /* The log has no earlier version. */
    uint64_t lost_txid;      /* This is the last one without its parts, or 0. */
};

struct unapplied {
    const struct recover *store;
    const char *raft_path;
    struct machine_events events;
    uint32_t shards;
    struct machine machines[];
};

/* ---- replaying ----------------------------------------------------------- */

static const struct replayed *replayed_of(const struct machine_db *db)
{
    return db->local;
}

static void on_added(void *data, struct machine_db *db)
{
    struct replayed *r = must_alloc(sizeof *r);

    (void)data;
    r->first = (struct db_version){db->position, db->checksum, db->pages};
    db->local = r;
}

static void on_accepted(void *data, struct machine_db *db,
                        const struct machine_accept *a)
{
    const struct unapplied *u = data;
    const struct parts_file f = {
        .directory = u->raft_path,
        .id = parts_id_of(&db->uuid, db->position.txid, &a->txn->token)};
    char path[PARTS_PATH_BYTES];
    struct replayed *r = db->local;

    if (a->txn->large.parts != 0 &&
        probe_path(parts_file_path(&f, true, path)) == ERR_NOT_FOUND) {
        r->lost_txid = db->position.txid;
    }
}

static void on_dropped(void *data, struct machine_db *db)
{
    (void)data;
    free(db->local);
}

static void on_left(void *data, struct machine_db *db, uint32_t to)
{
    (void)to;
    on_dropped(data, db);
}

static int replay(struct machine *m, const struct store_group *log)
{
    int rv = 0;

    if (log->snapshot.index != 0) {
        rv = machine_restore(m, log->snapshot.data, log->snapshot.data_len);
    }
    for (size_t i = 0; rv == 0 && i < log->n; i++) {
        const struct raft_entry *e = &log->entries[i];
        if (e->type == RAFT_COMMAND && log->first + i > log->snapshot.index) {
            rv = machine_apply(m, piece_of(e->buf.base, e->buf.len));
        }
    }
    return rv;
}

int unapplied_new(const struct recover *store, const char *raft_path,
                  struct unapplied **out)
{
    uint32_t shards = recover_identity(store)->shards;
    struct unapplied *u =
        must_alloc(sizeof *u + shards * sizeof u->machines[0]);
    int rv = 0;

    u->store = store;
    u->raft_path = raft_path;
    u->events = machine_silent_events(u);
    u->events.enrolled = u->events.adopted = on_added;
    u->events.accepted = on_accepted;
    u->events.dropped = on_dropped;
    u->events.left = on_left;
    for (; rv == 0 && u->shards < shards; u->shards++) {
        struct machine *m = &u->machines[u->shards];
        machine_init(m, &u->events);
        m->group = u->shards;
        rv = replay(m, recover_log(store, u->shards));
    }
    if (rv != 0) {
        unapplied_free(u);
        return rv;
    }
    *out = u;
    return 0;
}

void unapplied_free(struct unapplied *u)
{
    for (uint32_t i = 0; i < u->shards; i++) {
        struct list *dbs = &u->machines[i].dbs;
        for (struct list *l = dbs->next; l != dbs; l = l->next) {
            free(LIST_ENTRY(l, struct machine_db, link)->local);
        }
        machine_close(&u->machines[i]);
    }
    free(u);
}

/* ---- comparing ----------------------------------------------------------- */

/* A database that is moving can be in two shards. */
static const struct machine_db *find_newest(struct unapplied *u,
                                            const struct uuid *id)
{
    const struct machine_db *newest = NULL;

    for (uint32_t i = 0; i < u->shards; i++) {
        const struct machine_db *db = machine_find_uuid(&u->machines[i], id);
        if (db != NULL && shard_state_is_newer(db, newest)) {
            newest = db;
        }
    }
    return newest;
}

/* Returns true if a transaction from `txid` on ends with that checksum. */
static bool log_has_state(const struct unapplied *u, const struct uuid *id,
                          uint64_t txid, uint64_t checksum)
{
    for (uint32_t i = 0; i < u->shards; i++) {
        const struct store_group *log = recover_log(u->store, i);
        for (size_t k = 0; k < log->n; k++) {
            const struct raft_buffer *b = &log->entries[k].buf;
            struct entry e;
            if (log->entries[k].type == RAFT_COMMAND &&
                entry_decode(b->base, b->len, &e) == 0 && e.kind == ENTRY_TXN &&
                e.txn.checksum == checksum && e.txn.base.txid + 1 >= txid &&
                uuid_equal(&e.txn.db, id)) {
                return true;
            }
        }
    }
    return false;
}

static bool is_earlier(const struct unapplied *u, const struct machine_db *db,
                       const struct member_record *record, uint64_t checksum)
{
    const struct db_version *first = &replayed_of(db)->first;
    bool found = checksum == first->checksum ||
                 (record->copy.noted.valid &&
                  record->copy.noted.version.checksum == checksum &&
                  record->copy.noted.version.position.txid < db->position.txid);

    return found || log_has_state(u, &db->uuid, 0, checksum);
}

static int scan(const char *path, bool checkpoint, uint64_t *checksum)
{
    struct checksum c;
    struct apply *a;
    int rv = apply_open(path, &a);

    if (rv != 0) {
        return rv;
    }
    checksum_init(&c);
    rv = checksum_scan(&c, a);
    *checksum = c.sum;
    checksum_close(&c);
    (void)apply_close(a, checkpoint); /* After a failure, the WAL remains. */
    return rv;
}

int unapplied_check(struct unapplied *u, const struct member_record *record,
                    const char *path, bool *behind)
{
    const struct machine_db *db = find_newest(u, &record->database);
    enum file_kind kind = FILE_MISSING;
    uint64_t checksum = 0;
    uint32_t page_size;
    int rv = db == NULL ? 0 : file_classify(path, &kind, &page_size);

    if (rv == 0 && kind == FILE_WAL) {
        rv = scan(path, true, &checksum);
    }
    if (rv == 0) {
        *behind = db != NULL && (kind == FILE_WAL || kind == FILE_EMPTY) &&
                  checksum != db->checksum &&
                  is_earlier(u, db, record, checksum);
    }
    return rv;
}

/* ---- gaps ---------------------------------------------------------------- */

void unapplied_each(struct unapplied *u,
                    void (*visit)(void *arg, const struct machine_db *db),
                    void *arg)
{
    for (uint32_t i = 0; i < u->shards; i++) {
        struct list *dbs = &u->machines[i].dbs;
        /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): a ring */
        for (struct list *l = dbs->next; l != dbs; l = l->next) {
            const struct machine_db *db =
                LIST_ENTRY(l, struct machine_db, link);
            if (find_newest(u, &db->uuid) == db) {
                visit(arg, db);
            }
        }
    }
}

/* After a move, the former shard's log may lead to the first version. */
static bool log_continues(const struct unapplied *u,
                          const struct machine_db *db, uint64_t txid)
{
    const struct db_version *first = &replayed_of(db)->first;

    for (uint32_t i = 0; i < u->shards && txid < first->position.txid; i++) {
        const struct store_group *log = recover_log(u->store, i);
        for (size_t k = 0; k < log->n; k++) {
            const struct raft_buffer *b = &log->entries[k].buf;
            struct entry e;
            txid += log->entries[k].type == RAFT_COMMAND &&
                    log->first + k > log->snapshot.index &&
                    entry_decode(b->base, b->len, &e) == 0 &&
                    e.kind == ENTRY_TXN && e.txn.base.txid == txid &&
                    uuid_equal(&e.txn.db, &db->uuid);
        }
    }
    return txid >= first->position.txid;
}

bool unapplied_can_build(const struct unapplied *u, const struct machine_db *db)
{
    const struct db_version *first = &replayed_of(db)->first;

    return replayed_of(db)->lost_txid == 0 &&
           (first->pages == 0 || (db->born_empty && log_continues(u, db, 0)));
}

/* A node notes its file's version before a snapshot takes it past that file. */
int unapplied_find_gap(const struct unapplied *u, const struct machine_db *db,
                       const struct member_record *record, bool *gap)
{
    const struct db_version *first = &replayed_of(db)->first;
    const struct db_version *noted = &record->copy.noted.version;
    uint64_t lost_txid = replayed_of(db)->lost_txid;
    enum file_kind kind = FILE_MISSING;
    uint64_t checksum = 0;
    uint32_t page_size;
    int rv = file_classify(record->path, &kind, &page_size);

    *gap = false;
    if (rv == 0 && (kind == FILE_MISSING || kind == FILE_EMPTY)) {
        *gap = !unapplied_can_build(u, db);
    } else if (rv == 0 && kind == FILE_WAL && lost_txid != 0) {
        rv = scan(record->path, false, &checksum);
        *gap = rv == 0 && !log_has_state(u, &db->uuid, lost_txid, checksum);
    } else if (rv == 0 && kind == FILE_WAL && record->copy.noted.valid &&
               noted->position.txid < first->position.txid &&
               noted->checksum != first->checksum &&
               noted->checksum != db->checksum) {
        rv = scan(record->path, false, &checksum);
        *gap = rv == 0 && checksum == noted->checksum &&
               !log_continues(u, db, noted->position.txid);
    }
    return rv;
}
