#include "node/core/pace.h"

#include "base/out_of_memory.h"
#include "node/node.h"
#include "replication/copy/file_position.h"

#define RUNNING_MAX 16u
/* One database may run for each this many descriptors of the process's
 * limit. */
#define DESCRIPTORS_EACH 64u
#define STALLED_US 3000000u

struct pace {
    struct pace_queue {
        struct list waiting, running;
        unsigned n_running;
    } queues[PACE_KINDS];
};

struct pace *pace_new(void)
{
    struct pace *p = must_alloc(sizeof *p);

    for (unsigned kind = 0; kind < PACE_KINDS; kind++) {
        list_init(&p->queues[kind].waiting);
        list_init(&p->queues[kind].running);
    }
    return p;
}

static bool has_space(const struct node *n, const struct pace_queue *q)
{
    return q->n_running < RUNNING_MAX &&
           q->n_running <= n->limits.files / DESCRIPTORS_EACH;
}

static void run(struct pace_queue *q, struct database *db)
{
    list_remove(&db->entry->pace.link);
    list_push(&q->running, &db->entry->pace.link);
    db->entry->pace.state = PACE_RUNNING;
    db->entry->pace.since_us = db_now(db);
    q->n_running++;
}

void pace_leave(struct node *n, struct database *db)
{
    struct pace_ticket *t = &db->entry->pace;
    struct pace_queue *q = &n->pace->queues[t->kind];

    if (t->state == PACE_NONE) {
        return;
    }
    list_remove(&t->link);
    q->n_running -= t->state == PACE_RUNNING;
    t->state = PACE_NONE;
    while (has_space(n, q) && !list_empty(&q->waiting)) {
        struct database *next = CATALOG_DB(q->waiting.next, pace.link);
        run(q, next);
        node_wake(n, next);
    }
}

bool pace_admit(struct node *n, struct database *db, enum pace_kind kind)
{
    struct pace_ticket *t = &db->entry->pace;
    struct pace_queue *q = &n->pace->queues[kind];

    if (t->kind != kind || !list_empty(&db->sessions)) {
        pace_leave(n, db);
    }
    if (t->state == PACE_NONE) {
        t->kind = kind;
        list_init(&t->link);
        if (!list_empty(&db->sessions)) {
            t->state = PACE_UNCOUNTED;
        } else if (has_space(n, q)) {
            run(q, db);
        } else {
            t->state = PACE_WAITING;
            list_push(&q->waiting, &t->link);
        }
    }
    t->refused = t->state == PACE_WAITING;
    return !t->refused;
}

/* An enrollment lasts until a majority has the content. That paces the fetches
 * of the other nodes too. */
static bool is_at_work(const struct database *db)
{
    switch (db->entry->pace.kind) {
    case PACE_OPEN:
        return copy_is_busy(db);
    case PACE_ENROLL:
        return db->copy.state == DB_ENROLLING ||
               (db->m != NULL && !content_majority_holds(db));
    default:
        return db->copy.state == DB_FETCHING;
    }
}

void pace_step(struct node *n, struct database *db)
{
    struct pace_ticket *t = &db->entry->pace;

    if (t->state == PACE_WAITING ? !t->refused
                                 : t->state != PACE_NONE && !is_at_work(db)) {
        pace_leave(n, db);
    }
    t->refused = false;
}

static bool is_stalled(const struct database *db)
{
    return db_now(db) - db->entry->pace.since_us >= STALLED_US &&
           !(db->entry->pace.kind == PACE_FETCH && db->image.pages > 0);
}

void pace_tick(struct node *n)
{
    for (unsigned kind = 0; kind < PACE_KINDS; kind++) {
        struct list *running = &n->pace->queues[kind].running, *next;
        for (struct list *l = running->next; l != running; l = next) {
            struct database *db = CATALOG_DB(l, pace.link);
            next = l->next;
            if (is_stalled(db)) {
                pace_leave(n, db);
                db->entry->pace.state = PACE_UNCOUNTED;
            }
        }
    }
}
