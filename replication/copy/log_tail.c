#include "replication/copy/log_tail.h"

#include <stdlib.h>

#include "base/out_of_memory.h"
#include "replication/copy/file_position.h"
#include "replication/fsm/silent_events.h"
#include "replication/fsm/state_machine_internal.h"

struct unread {
    struct list link;
    struct piece entry;
};

void log_tail_add(struct list *unread, struct piece entry)
{
    struct unread *u;
    struct entry e;

    if (entry_decode(entry.bytes, entry.len, &e) != 0 ||
        (e.kind != ENTRY_PART && e.kind != ENTRY_TXN &&
         e.kind != ENTRY_EPOCH)) {
        return;
    }
    u = malloc(sizeof *u);
    if (u == NULL) {
        out_of_memory(sizeof *u);
    }
    u->entry = piece_keep(entry);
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

/* Replays the entries in a temporary state machine that starts at `from` with
 * `pages` pages. Returns true if they reach the database's position in the
 * shard. Unless `to` is NULL, the accepted transactions are queued for it. */
static bool lead_on(const struct list *unread, const struct database *db,
                    struct position from, uint32_t pages, struct database *to)
{
    struct machine_events events = machine_silent_events(to);
    const struct position *goal = &db->m->position;
    struct machine log;
    struct machine_db *m;
    bool there;

    events.accepted = on_accepted;
    machine_init(&log, &events);
    m = machine_new_db(&log, &db->m->uuid);
    m->position = from;
    m->pages = pages;
    m->page_size = m->pages == 0 ? 0 : db->m->page_size;
    there = position_equal(&m->position, goal);
    for (const struct list *l = unread->next; !there && l != unread;
         l = l->next) {
        (void)machine_apply(&log, LIST_ENTRY(l, struct unread, link)->entry);
        there = position_equal(&m->position, goal);
    }
    machine_close(&log);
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
