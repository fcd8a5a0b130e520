/* A stream follows the state machine, and pages come from the file, which can
 * lag behind it. A confirmation covers both, and the tokens in shard 0. */
#include "node/follow/member.h"

#include <xxhash.h>

#include "base/err.h"
#include "node/core/catalog.h"
#include "node/follow/followers.h"
#include "node/follow/pages.h"
#include "node/follow/tenure.h"
#include "node/sessions/freshness.h"
#include "node/sessions/read_index.h"

/* Listing the pages of a larger commit would hold up the loop. Followers then
 * compare all pages, which costs little beside such a commit. */
#define LISTED_PARTS_MAX 64u

void follower_member_init(struct follower_member *m, struct node *n,
                          struct follower_queue *queue)
{
    *m = (struct follower_member){.node = n, .queue = queue};
    buf_init(&m->body, FOLLOWER_BODY_BYTES_MAX);
    n->followers = m;
}

void follower_member_close(struct follower_member *m)
{
    if (m->range != NULL) {
        consistent_read_end(&m->read);
    }
    buf_close(&m->body);
    m->node->followers = NULL;
}

/* ---- commits ------------------------------------------------------------- */

static struct follower_state state_of(const struct node *n,
                                      const struct machine_db *db)
{
    const struct uuid ids[] = {groups_cluster(n->groups), db->uuid};

    return (struct follower_state){.lineage = XXH3_64bits(ids, sizeof ids) | 1,
                                   .txid = db->position.txid,
                                   .checksum = db->checksum,
                                   .page_size = db->page_size,
                                   .pages = db->pages,
                                   .tenure = db->tenure};
}

static bool is_same_history(const struct follower_state *a,
                            const struct follower_state *b)
{
    return a->lineage == b->lineage && a->tenure == b->tenure;
}

/* A snapshot or a new database moves the state machine without a commit. */
static void catch_up(struct follower_member *m, struct follower_stream *s,
                     const struct machine_db *db)
{
    struct follower_state state = state_of(m->node, db);

    if (!is_same_history(&state, &s->state) || state.txid > s->state.txid) {
        follower_queue_restart(m->queue, s, &state);
    }
}

static int fill_body(struct buf *body, const struct machine_accept *a,
                     void (*add)(struct buf *body, struct piece entry))
{
    buf_reset(body);
    for (const struct list *l = a->parts->next; l != a->parts; l = l->next) {
        struct piece part = LIST_ENTRY(l, struct machine_part, link)->entry;

        add(body, part);
        payload_idle(part.in);
    }
    add(body, a->entry);
    return body->err;
}

static void append(struct follower_member *m, struct follower_stream *s,
                   const struct follower_state *state,
                   const struct machine_accept *a)
{
    struct follower_message commit = {.type = FOLLOWER_COMMITS,
                                      .state = *state};
    int rv = fill_body(&m->body, a, follower_body_add_entry);

    if (rv == ERR_TOO_BIG) {
        commit.type = FOLLOWER_LARGE_COMMIT;
        rv = fill_body(&m->body, a, follower_body_add_blocks);
    }
    commit.body = m->body.data;
    commit.len = m->body.len;
    if (rv == 0) {
        follower_queue_append(m->queue, s, &commit);
    }
}

void followers_accepted(struct node *n, const struct machine_db *db,
                        const struct machine_accept *a)
{
    struct follower_member *m = n->followers;
    struct follower_stream *s =
        m == NULL ? NULL : follower_queue_find(m->queue, db->name);
    struct follower_state state;

    /* During a move, only one of two shards has the database that is hosted. */
    if (s == NULL || db->local == NULL) {
        return;
    }
    state = state_of(n, db);
    if (is_same_history(&state, &s->state) && state.txid == s->state.txid + 1 &&
        a->txn->parts <= LISTED_PARTS_MAX) {
        append(m, s, &state, a);
    }
    catch_up(m, s, db);
}

/* ---- confirmations ------------------------------------------------------- */

/* Returns NULL unless this node has a readable copy under that name. */
static struct database *find_readable(struct node *n, const char *name)
{
    struct database *db = catalog_find(n, name);

    return db != NULL && db->m != NULL && strcmp(db->m->name, name) == 0 &&
                   database_why_no_snapshot(db) == NULL
               ? db
               : NULL;
}

/* Returns true if the round has ended. */
static bool confirm(struct follower_member *m, struct follower_stream *s)
{
    struct node *n = m->node;
    bool has_tokens = read_index_confirm(&n->group[0], s->round_us, NULL);
    int rv = freshness_of_database(n, s->name, s->round_us);
    const struct database *db = find_readable(n, s->name);

    if (!has_tokens || (rv != 0 && rv != ERR_NOT_FOUND)) {
        return false;
    }
    if (rv == 0 && db != NULL) {
        catch_up(m, s, db->m);
    } else if (follower_tenures_confirm(n, s->round_us)) {
        const struct follower_state absent = {
            .tenure = follower_tenure_of(n, s->name)};

        follower_queue_restart(m->queue, s, &absent);
    } else {
        return false;
    }
    follower_queue_confirm(m->queue, s, s->round_us);
    return true;
}

static struct follower_stream *stream_at(struct list *link)
{
    return LIST_ENTRY(link, struct follower_stream, link);
}

static void advance_rounds(struct follower_member *m)
{
    struct list *streams = &m->queue->streams;

    m->is_confirming = false;
    for (struct list *l = streams->next; l != streams; l = l->next) {
        struct follower_stream *s = stream_at(l);

        while (s->round_us != 0 && confirm(m, s)) {
            follower_queue_next_round(m->queue, s);
        }
        m->is_confirming = m->is_confirming || s->round_us != 0;
    }
}

/* A new stream gets its state at once, so that it keeps its first commit. */
static void copy_tokens(struct follower_member *m)
{
    const struct follower_tokens *live = &m->node->group[0].machine.tokens;
    struct list *streams = &m->queue->streams;

    if (live->version == m->queue->tokens.version) {
        return;
    }
    follower_queue_set_tokens(m->queue, live);
    for (struct list *l = streams->next; l != streams; l = l->next) {
        const struct database *db = find_readable(m->node, stream_at(l)->name);

        if (db != NULL) {
            catch_up(m, stream_at(l), db->m);
        }
    }
}

void followers_step(struct node *n)
{
    if (n->followers != NULL) {
        copy_tokens(n->followers);
        if (n->followers->is_confirming) {
            advance_rounds(n->followers);
        }
    }
}

/* ---- ranges -------------------------------------------------------------- */

static struct follower_member *member_of(struct consistent_read *r)
{
    return LIST_ENTRY(r, struct follower_member, read);
}

static void return_range(struct follower_member *m)
{
    m->range = NULL;
    follower_queue_return_range(m->queue);
}

static int read_pages(struct consistent_read *r)
{
    struct follower_member *m = member_of(r);

    return m->range->state.pages == 0
               ? ERR_NOT_FOUND
               : follower_range_read(m->range, r->source, &m->corrupt_page);
}

static void on_read(struct consistent_read *r, int rv)
{
    struct follower_member *m = member_of(r);

    m->range->rv = rv;
    if (rv == ERR_MISMATCH) {
        copy_pages_corrupt(r->db, &m->corrupt_page, 1);
    }
    consistent_read_end(r);
}

/* The stream must not be older than the snapshot, or its commits could take the
 * follower back. The database may have been renamed while the read waited. */
static void on_opened(struct consistent_read *r)
{
    struct follower_member *m = member_of(r);
    struct follower_range *range = m->range;
    struct follower_stream *s = follower_queue_find(m->queue, range->database);
    const struct database *db = find_readable(m->node, range->database);

    if (s != NULL && db != NULL && db == r->db) {
        catch_up(m, s, db->m);
        range->state = (struct follower_state){.lineage = s->state.lineage,
                                               .txid = r->version.position.txid,
                                               .checksum = r->version.checksum,
                                               .page_size = r->page_size,
                                               .pages = r->version.pages,
                                               .tenure = s->state.tenure};
    }
    consistent_read_run(r, read_pages, on_read);
}

static void on_closed(struct consistent_read *r, int rv)
{
    (void)rv; /* The range has an error unless on_read() has cleared it. */
    return_range(member_of(r));
}

static void begin_range(struct follower_member *m, struct follower_range *range)
{
    struct database *db = find_readable(m->node, range->database);

    m->range = range;
    range->rv = ERR_CLOSED;
    range->state = (struct follower_state){0};
    if (db == NULL || m->node->stopping) {
        return_range(m);
        return;
    }
    m->read = (struct consistent_read){.opened = on_opened,
                                       .closed = on_closed,
                                       .check_first = range->first,
                                       .check_count = FOLLOWER_RANGE_PAGES,
                                       .finite = true,
                                       .beside_writer = true};
    consistent_read_begin(m->node, db, &m->read);
}

void follower_member_wake(struct follower_member *m)
{
    struct follower_range *range = follower_queue_take_range(m->queue);
    struct list *streams = &m->queue->streams;

    for (struct list *l = streams->next; l != streams; l = l->next) {
        follower_queue_next_round(m->queue, stream_at(l));
    }
    m->is_confirming = true;
    if (range != NULL) {
        begin_range(m, range);
    }
}
