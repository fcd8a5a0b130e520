#include "replication/copy/log_tail.h"

#include <stdlib.h>

#include "base/out_of_memory.h"
#include "replication/copy/file_position.h"
#include "replication/fsm/silent_events.h"
#include "replication/fsm/state_machine_internal.h"

struct unread {
    struct list link;
    struct piece entry;
    bool is_part;
    struct uuid db;
    struct position base, next; /* `next` is unused in a part. */
};

/* The positions of one database between two of its states. */
struct history {
    uint64_t base_txid, count;
    uint64_t *hashes; /* The first is that of `base_txid` + 1. */
};

void log_tail_add(struct list *unread, struct piece entry)
{
    struct unread *u;
    struct entry e;

    if (entry_decode(entry.bytes, entry.len, &e) != 0 ||
        (e.kind != ENTRY_PART && e.kind != ENTRY_TXN)) {
        return;
    }
    u = must_alloc(sizeof *u);
    u->entry = piece_keep(entry);
    u->is_part = e.kind == ENTRY_PART;
    u->db = e.txn.db;
    u->base = e.txn.base;
    u->next = position_next(&e.txn.base, &e.txn.token, e.txn.db_pages,
                            e.txn.checksum);
    list_init(&u->link);
    list_push(unread, &u->link);
}

void log_tail_forget(struct list *unread)
{
    struct list *l;

    while ((l = list_pop(unread)) != NULL) {
        struct unread *u = LIST_ENTRY(l, struct unread, link);
        piece_drop(u->entry);
        free(u);
    }
}

static void on_accepted(void *data, struct machine_db *m,
                        const struct machine_accept *a)
{
    (void)m;
    if (data != NULL) {
        pending_add(data, a);
    }
}

/* Follows the transactions backward from the database's position in the shard.
 * Returns true if they reach `from`. The caller frees `h->hashes` in any case.
 *
 * The log also has transactions that the shard rejected, for example during a
 * move or after a fence. Only the hashes can identify them, because the state
 * that decided about them is gone. */
static bool find_history(const struct list *unread, const struct database *db,
                         struct position from, struct history *h)
{
    struct position at = db->m->position;
    uint64_t entries = 0;

    for (const struct list *l = unread->next; l != unread; l = l->next) {
        entries++;
    }
    *h = (struct history){.base_txid = from.txid};
    if (at.txid < from.txid || at.txid - from.txid > entries) {
        return false;
    }
    h->count = at.txid - from.txid;
    h->hashes = must_alloc((h->count + 1) * sizeof *h->hashes);
    for (const struct list *l = unread->prev;
         l != unread && at.txid > from.txid; l = l->prev) {
        const struct unread *u = LIST_ENTRY(l, struct unread, link);

        if (!u->is_part && uuid_equal(&u->db, &db->m->uuid) &&
            position_equal(&u->next, &at)) {
            h->hashes[at.txid - from.txid - 1] = at.hash;
            at = u->base;
        }
    }
    return position_equal(&at, &from);
}

static bool is_in_history(const struct history *h, const struct position *p)
{
    return p->txid > h->base_txid && p->txid - h->base_txid <= h->count &&
           h->hashes[p->txid - h->base_txid - 1] == p->hash;
}

/* Replays the committed entries in a temporary state machine that starts at
 * `from` with `pages` pages, and joins each transaction with its parts. Returns
 * true if they reach the database's position in the shard. Unless `to` is NULL,
 * the transactions are queued for it. */
static bool lead_on(const struct list *unread, const struct database *db,
                    struct position from, uint32_t pages, struct database *to)
{
    struct machine_events events = machine_silent_events(to);
    const struct position *goal = &db->m->position;
    struct machine log;
    struct machine_db *m;
    struct history history;
    bool there;

    if (!find_history(unread, db, from, &history)) {
        free(history.hashes);
        return false;
    }
    events.accepted = on_accepted;
    machine_init(&log, &events);
    m = machine_new_db(&log, &db->m->uuid);
    m->position = from;
    m->pages = pages;
    m->page_size = m->pages == 0 ? 0 : db->m->page_size;
    there = position_equal(&m->position, goal);
    for (const struct list *l = unread->next; !there && l != unread;
         l = l->next) {
        const struct unread *u = LIST_ENTRY(l, struct unread, link);

        if (u->is_part || is_in_history(&history, &u->next)) {
            (void)machine_apply(&log, u->entry);
        }
        there = position_equal(&m->position, goal);
    }
    machine_close(&log);
    free(history.hashes);
    return there;
}

bool log_tail_follow(const struct list *unread, struct database *db)
{
    struct position end = file_position_end(db);
    uint32_t pages =
        list_empty(&db->copy.pending)
            ? db->copy.at.pages
            : LIST_ENTRY(db->copy.pending.prev, struct pending, link)->db_pages;

    return db->copy.located &&
           db->copy.at.position.txid < db->m->position.txid &&
           lead_on(unread, db, end, pages, NULL) &&
           lead_on(unread, db, end, pages, db);
}

bool log_tail_catch_up(const struct list *log, struct database *db)
{
    struct position from =
        db->copy.located ? db->copy.at.position : (struct position){0};
    uint32_t pages = db->checksum.pages;

    if ((!db->copy.located && (pages > 0 || !db->m->born_empty)) ||
        !lead_on(log, db, from, pages, NULL)) {
        return false;
    }
    pending_drop(db, UINT64_MAX);
    file_position_applied(db, &from, db->checksum.sum, pages);
    return lead_on(log, db, from, pages, db);
}
