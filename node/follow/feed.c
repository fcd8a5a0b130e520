/* A record enters the state machine as one database of a snapshot does, and an
 * entry as one of a log. The source counts as the leader, and as the only other
 * member, so that copies are repaired and freshness is proved as on a replica.
 *
 * Nothing holds the feed back when the files cannot keep up. Their pending
 * commits are dropped instead, and the files later fetch what they lack. */
#include "node/follow/feed.h"

#include <stdio.h>
#include <sys/param.h>

#include "base/bytes.h"
#include "node/copy/chmod.h"
#include "node/core/catalog.h"
#include "node/directory/location.h"
#include "node/follow/followers.h"
#include "node/sessions/freshness.h"
#include "node/sessions/read_index.h"
#include "node/transfer/images.h"
#include "replication/copy/file_position.h"
#include "replication/lease/lease.h"
#include "wire/snapshot.h"

enum { OWN_ID = 1, SOURCE_ID = 2 };

#define BACKLOG_BYTES_MAX (64u << 20)
/* The path of a replaced database waits this long for its successor. */
#define IMPORT_US 10000000u
/* A longer pause between two refusals of pages ends their series. */
#define REFUSALS_PAUSE_US 3000000u

static struct machine *machine_of(const struct follower_feed *f)
{
    return &f->node->group[0].machine;
}

/* ---- the node's world ---------------------------------------------------- */

static bool is_fed(const struct node *n)
{
    return n->feed->state == FEED_LISTED;
}

static uint64_t env_leader(void *data, unsigned /*group*/)
{
    return is_fed(data) ? SOURCE_ID : 0;
}

static bool env_quorum_fresh(void *data, unsigned /*group*/)
{
    return is_fed(data);
}

static void env_why_no_quorum(void * /*data*/, unsigned /*group*/, char *out,
                              size_t size)
{
    snprintf(out, size, "this follower has no source");
}

static void ask(struct follower_feed *f, bool is_urgent)
{
    const struct follower_message m = {.type = FOLLOWER_ASK,
                                       .flag = is_urgent,
                                       .number = lease_clock_us(&f->node->env)};

    f->send(f->data, &m);
}

static void send_to_source(struct node *n, uint8_t kind,
                           const struct image_message *image)
{
    struct follower_feed *f = n->feed;

    /* A request that is dropped during a new list would never be repeated. */
    if (f->state < FEED_LISTING) {
        return;
    }
    if (kind == MESSAGE_READ_ASK) {
        ask(f, true);
    } else if (image != NULL) {
        f->send(f->data,
                &(struct follower_message){.type = kind == MESSAGE_IMAGE_MORE
                                                       ? FOLLOWER_ASK_PAGES
                                                       : FOLLOWER_END_PAGES,
                                           .image = *image});
    }
}

static void before_write(struct node *n, struct database *db, uint64_t checksum)
{
    follower_state_step(&n->feed->saved, db, checksum);
}

void follower_options_init(struct options *o)
{
    *o = (struct options){.node_id = OWN_ID,
                          .shards = 1,
                          .replica = true,
                          .read_your_writes = READ_YOUR_WRITES_NEVER,
                          .scrub_hours = 24};
}

void follower_feed_init(struct follower_feed *f, struct node *n,
                        void (*send)(void *data,
                                     const struct follower_message *m),
                        void *data)
{
    *f = (struct follower_feed){.node = n, .send = send, .data = data};
    n->feed = f;
    n->send_to_source = send_to_source;
    n->before_write = before_write;
    n->members[0] = (struct groups_member){.id = OWN_ID, .replica = true};
    n->members[1] = (struct groups_member){.id = SOURCE_ID};
    n->n_members = 2;
    n->env.leader = env_leader;
    n->env.quorum_fresh = env_quorum_fresh;
    n->env.why_no_quorum = env_why_no_quorum;
    n->env.current_us = NULL;
    follower_state_read(&f->saved, n->options->raft_path);
    n->last_cluster = f->saved.cluster;
}

bool follower_forbids_checkpoints(const struct node *n)
{
    return n->feed != NULL && !n->feed->saved.is_current;
}

void follower_feed_close(struct follower_feed *f)
{
    if (f->saved.is_current) {
        follower_state_write(&f->saved, f->node, true);
    }
    follower_state_close(&f->saved);
}

void follower_feed_set_token(struct follower_feed *f,
                             const struct follower_token *token)
{
    struct follower_tokens *table = &machine_of(f)->tokens;
    uint64_t version = table->version;

    if (token == NULL ? table->count == 0
                      : table->count == 1 && table->all->id == token->id) {
        return;
    }
    follower_tokens_close(table);
    table->version = version + 1;
    if (token != NULL) {
        follower_tokens_add(table, token);
    }
    node_wake(f->node, NULL);
}

/* ---- the connection ------------------------------------------------------ */

/* The saved state must say that the files are in use before any of them is
 * changed. */
bool follower_feed_is_prepared(struct follower_feed *f)
{
    struct node *n = f->node;

    if (f->saved.is_current) {
        return true;
    }
    for (unsigned i = 0; i < catalog_count(n); i++) {
        const struct database *db = catalog_peek(n, CURSOR_READY);

        if (!db->following.is_judged && db->copy.blocked == BLOCKED_NONE) {
            return false;
        }
        (void)catalog_next(n, CURSOR_READY);
    }
    follower_state_write(&f->saved, n, false);
    return true;
}

/* Returns false if the follower knows no state of the database. */
static bool describe(const struct database *db, struct follower_state *out)
{
    if (db->m != NULL) {
        out->db = db->m->uuid;
        put_le64(out->checksum, db->m->checksum);
        return true;
    }
    out->db = db->follows;
    put_le64(out->checksum, db->following.checksum);
    return !uuid_is_none(&db->follows);
}

void follower_feed_connected(struct follower_feed *f)
{
    struct follower_state states[FOLLOWER_HELLO_STATES];
    struct follower_message hello = {.type = FOLLOWER_HELLO,
                                     .body = (const uint8_t *)states};

    f->state = FEED_GREETED;
    f->connected_us = lease_clock_us(&f->node->env);
    f->refused_us = f->last_refused_us = 0;
    ask(f, true);
    for_each_database (db, f->node) {
        if (describe(db, &states[hello.len / sizeof *states])) {
            hello.len += sizeof *states;
        }
        if (hello.len == sizeof states) {
            f->send(f->data, &hello);
            hello.len = 0;
        }
    }
    hello.flag = true;
    f->send(f->data, &hello);
}

void follower_feed_disconnected(struct follower_feed *f)
{
    f->state = FEED_OFFLINE;
    for_each_active (db, f->node) {
        image_fetch_lost(db, SOURCE_ID);
    }
}

void follower_feed_tick(struct follower_feed *f)
{
    if (f->state != FEED_OFFLINE) {
        ask(f, false);
    }
    if (f->saved.is_current && f->saved.has_changed) {
        follower_state_write(&f->saved, f->node, false);
    }
    follower_state_sync(&f->saved, f->node);
}

/* ---- the feed ------------------------------------------------------------ */

/* The age of a copy must count from this very message. */
static void note_change(struct follower_feed *f, const struct uuid *id)
{
    struct database *db = catalog_find_uuid(f->node, id);

    if (db != NULL) {
        freshness_step(f->node, db);
    }
}

/* After marmot recover, or with another cluster's token, no file is known to
 * continue the new history. */
static void change_cluster(struct follower_feed *f, const struct uuid *id)
{
    struct machine *machine = machine_of(f);

    if (!uuid_is_none(&f->saved.cluster)) {
        for_each_database (db, f->node) {
            follower_distrust(f, db);
        }
        machine_restore_begin(machine);
        machine_restore_end(machine);
    }
    f->saved.cluster = *id;
    follower_state_write(&f->saved, f->node, false);
}

static void begin_list(struct follower_feed *f, const struct uuid *cluster)
{
    f->state = FEED_LISTING;
    f->has_gone_back = false;
    if (!uuid_equal(cluster, &f->saved.cluster)) {
        change_cluster(f, cluster);
    }
    f->node->last_cluster = machine_of(f)->cluster = *cluster;
    f->node->group[0].caught_up = true;
    machine_restore_begin(machine_of(f));
}

/* A cluster that has lost commits may also have lost whole databases. */
static void end_list(struct follower_feed *f)
{
    f->state = FEED_LISTED;
    for_each_database (db, f->node) {
        if (f->has_gone_back && (db->m == NULL || !db->m->restored)) {
            follower_distrust(f, db);
        }
    }
    machine_restore_end(machine_of(f));
    read_index_leader_changed(&f->node->group[0]);
    for_each_database (db, f->node) {
        if (db->m == NULL || db->limbo != NULL || db->fetch != NULL) {
            freshness_step(f->node, db);
            node_wake(f->node, db);
        }
    }
}

/* A host that was restored from a backup keeps its cluster's id. After a power
 * cut, a file can be older than its saved txid, and its record then is too. */
static void check_history(struct follower_feed *f,
                          const struct follower_record *r)
{
    const struct position *next = &r->version.position;
    struct database *db = catalog_find_uuid(f->node, &r->db);

    if (db != NULL ? next->txid <= db->m->position.txid &&
                         !position_equal(next, &db->m->position)
                   : (db = catalog_find_follower(f->node, &r->db)) != NULL &&
                         next->txid < db->following.txid &&
                         r->version.checksum != db->following.checksum) {
        f->has_gone_back = true;
        follower_distrust(f, db);
        follower_state_write(&f->saved, f->node, false);
    }
}

/* A restricted record counts as one more chmod, so that it also restricts a
 * file that exists already. */
static void fill_snapshot(const struct follower_record *r,
                          struct snapshot_db *out)
{
    *out = (struct snapshot_db){.db = r->db,
                                .position = r->version.position,
                                .page_size = r->page_size,
                                .pages = r->version.pages,
                                .checksum = r->version.checksum,
                                .enrolled_by = SOURCE_ID,
                                .holders = {SOURCE_ID, OWN_ID},
                                .n_holders = 2,
                                .access = r->access,
                                .chmods = r->chmods + (r->access.mode != 0),
                                .tenure = r->tenure};
    memcpy(out->name, r->name, sizeof out->name);
    memcpy(out->path, r->path, sizeof out->path);
}

static bool has_record(const struct machine_db *m, const struct snapshot_db *s)
{
    return m != NULL && position_equal(&m->position, &s->position) &&
           strcmp(m->name, s->name) == 0 && strcmp(m->path, s->path) == 0 &&
           m->chmods == s->chmods && m->tenure == s->tenure;
}

static void take_record(struct follower_feed *f,
                        const struct follower_record *r)
{
    struct machine *machine = machine_of(f);
    const struct database *db;
    struct snapshot_db s;
    struct machine_db *m;

    check_history(f, r);
    fill_snapshot(r, &s);
    m = machine_find_uuid(machine, &r->db);
    if (has_record(m, &s)) {
        m->restored = true;
        return;
    }
    db = m != NULL ? m->local : NULL;
    if (db != NULL && db->copy.located && !location_is_outdated(f->node, db)) {
        m->absent_us = f->node->group[0].read->confirmed_us; /* It may move. */
    }
    machine_restore_db(machine, &s);
    if (m == NULL) {
        m = machine_find_uuid(machine, &r->db);
        m->absent_us = f->node->group[0].read->confirmed_us;
    }
    note_change(f, &r->db);
    if (m->local != NULL) {
        chmod_apply(f->node, m->local);
    } else {
        follower_wake_occupant(f->node, m);
    }
}

static void take_departure(struct follower_feed *f, const struct uuid *id,
                           bool awaits_import)
{
    struct machine_db *m = machine_find_uuid(machine_of(f), id);
    struct database *db = m != NULL ? m->local : NULL;

    if (db != NULL) {
        db->following.kept_us = awaits_import ? db_now(db) + IMPORT_US : 0;
    }
    if (m != NULL) {
        m->replaced = awaits_import;
        machine_gone(machine_of(f), m);
        note_change(f, id);
    }
}

static void bound_backlog(struct follower_feed *f)
{
    uint64_t bytes = 0;

    for_each_active (db, f->node) {
        if (db->m != NULL &&
            (bytes += db->copy.pending_bytes) > BACKLOG_BYTES_MAX) {
            bytes -= db->copy.pending_bytes;
            pending_abandon(db, db->m->position.txid);
            node_wake(f->node, db);
        }
    }
}

static void take_entry(struct follower_feed *f, struct piece entry)
{
    struct entry e;

    if (entry_decode(entry.bytes, entry.len, &e) == 0) {
        (void)machine_apply(machine_of(f), entry);
        note_change(f, &e.txn.db);
    }
    f->unweighed_bytes += entry.len;
    if (f->unweighed_bytes >= BACKLOG_BYTES_MAX / 8) {
        f->unweighed_bytes = 0;
        bound_backlog(f);
    }
}

static void take_confirmation(struct follower_feed *f,
                              const struct follower_message *m)
{
    struct follower_tokens *tokens = &machine_of(f)->tokens;

    f->has_ended = m->flag;
    if (tokens->count > 0 && tokens->all->has_ended != m->flag) {
        tokens->all->has_ended = m->flag;
        tokens->version++;
    }
    read_index_advance(&f->node->group[0],
                       MIN(m->number, lease_clock_us(&f->node->env)));
    node_wake(f->node, NULL);
}

static void take_pages(struct follower_feed *f,
                       const struct follower_message *m)
{
    struct database *db = catalog_find_uuid(f->node, &m->image.db);
    uint64_t now = lease_clock_us(&f->node->env);

    if (db == NULL || db->limbo != NULL || f->node->stopping) {
        return;
    }
    if (m->type == FOLLOWER_PAGES) {
        f->refused_us = f->last_refused_us = 0;
        image_stream_pages(f->node, db, &m->image);
        return;
    }
    if (now - f->last_refused_us > REFUSALS_PAUSE_US) {
        f->refused_us = now;
    }
    f->last_refused_us = now;
    image_fetch_no(f->node, db, SOURCE_ID, &m->image);
}

static bool take_change(struct follower_feed *f,
                        const struct follower_message *m)
{
    switch (m->type) {
    case FOLLOWER_ENTRY:
        take_entry(f, piece_of(m->body, m->len));
        return true;
    case FOLLOWER_GONE:
        take_departure(f, &m->id, m->flag);
        return true;
    case FOLLOWER_CONFIRMED:
        take_confirmation(f, m);
        return true;
    case FOLLOWER_PAGES:
    case FOLLOWER_NO_PAGES:
        take_pages(f, m);
        return true;
    default:
        return false;
    }
}

bool follower_feed_receive(struct follower_feed *f,
                           const struct follower_message *m)
{
    if (m->type == FOLLOWER_LIST && !uuid_is_none(&m->id)) {
        begin_list(f, &m->id);
    } else if (m->type == FOLLOWER_RECORD && f->state >= FEED_LISTING) {
        take_record(f, &m->record);
    } else if (m->type == FOLLOWER_LISTED && f->state == FEED_LISTING) {
        end_list(f);
    } else if (m->type != FOLLOWER_ALIVE) {
        return f->state == FEED_LISTED && take_change(f, m);
    }
    return true;
}
