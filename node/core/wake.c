#include "base/clock.h"
#include "base/log.h"
#include "node/core/catalog.h"
#include "node/node.h"
#include "replication/commit/slot_kept.h"

/* Once n->groups exists, it runs the turn at the end of each loop iteration. */
static void on_idle(uv_idle_t *h)
{
    struct node *n = h->data;

    if (n->groups == NULL) {
        n->turn(n);
    }
}

static void enqueue(struct node *n, struct database *db, struct list *queue)
{
    /* A program must not wait behind the backlog. */
    if (db->wake_queued && !list_empty(&n->backlog) &&
        !list_empty(&db->sessions)) {
        list_remove(&db->wake_link);
        db->wake_queued = false;
    }
    if (!db->wake_queued && db->entry->listed) {
        db->wake_queued = db->entry->woken = true;
        list_push(queue, &db->wake_link);
        catalog_activate(n, db);
    }
}

void node_wake(struct node *n, struct database *db)
{
    if (db != NULL) {
        enqueue(n, db, &n->awake);
    }
    uv_idle_start(&n->idle, on_idle);
}

bool node_will_sync(const struct node *n)
{
    return n->groups != NULL && groups_will_sync(n->groups);
}

void node_wake_after_sync(struct node *n, struct database *db)
{
    enqueue(n, db, &n->after_sync);
    uv_idle_start(&n->idle, on_idle);
}

/* ---- timers -------------------------------------------------------------- */

static void on_timer(uv_timer_t *h);

static void start_timer(struct node *n, uint64_t at_us, uint64_t now_us)
{
    uint64_t ms = at_us > now_us ? (at_us - now_us + 999) / 1000 : 0;

    if (n->timer_at_us == 0 || at_us < n->timer_at_us) {
        n->timer_at_us = at_us;
        uv_update_time(n->loop);
        uv_timer_start(&n->timer, on_timer, ms, 0);
    }
}

static void on_timer(uv_timer_t *h)
{
    struct node *n = h->data;
    uint64_t now = clock_us(), next;
    struct deadline *first;

    n->timer_at_us = 0;
    while ((first = deadlines_first(&n->wake_times)) != NULL &&
           first->at_us <= now) {
        deadlines_cancel(&n->wake_times, first);
        node_wake(n, CATALOG_DB(first, timer));
    }
    next = first == NULL ? 0 : first->at_us;
    if (n->stopping) {
        node_wake(n, NULL);
        next = next == 0 || next > now + 50000 ? now + 50000 : next;
    }
    if (next != 0) {
        start_timer(n, next, now);
    }
}

void node_wake_after(struct node *n, struct database *db, uint64_t us)
{
    struct deadline *timer = &db->entry->timer;
    uint64_t now = clock_us();

    if (db->entry->listed && (timer->place == 0 || now + us < timer->at_us)) {
        deadlines_set(&n->wake_times, timer, now + us);
        start_timer(n, timer->at_us, now);
    }
}

void wake_init(struct node *n, void (*turn)(struct node *n))
{
    n->turn = turn;
    list_init(&n->awake);
    list_init(&n->backlog);
    list_init(&n->after_sync);
    list_init(&n->letters);
    uv_idle_init(n->loop, &n->idle);
    uv_timer_init(n->loop, &n->timer);
    n->idle.data = n->timer.data = n;
}

void wake_close(struct node *n)
{
    uv_close((uv_handle_t *)&n->idle, NULL);
    uv_close((uv_handle_t *)&n->timer, NULL);
}

/* ---- stopping ------------------------------------------------------------ */

void node_note_ending(struct node *n, enum node_ending ending)
{
    if (ending > n->ending) {
        n->ending = ending;
    }
}

int node_exit_status(const struct node *n)
{
    return n->ending == ENDING_AGAIN ? NODE_AGAIN : n->ending == ENDING_FAILURE;
}

void stop_begin(struct node *n)
{
    if (n->stopping) {
        return;
    }
    for_each_active (db, n) {
        slot_look(db); /* finds transactions that began without a message */
    }
    n->stopping = true;
    n->stop_at_us = n->env.now_us(n) + DRAIN_TRANSACTIONS_US;
    log_info("stopping", "node=%llu", (unsigned long long)n->env.node_id);
    for_each_active (db, n) {
        node_wake(n, db);
    }
    node_wake(n, NULL);
}

void node_fatal(struct node *n, const char *why)
{
    log_error("fatal", "%s", why);
    node_note_ending(n, ENDING_FAILURE);
    stop_begin(n);
}

struct database *wake_take(struct list *link)
{
    struct database *db = LIST_ENTRY(link, struct database, wake_link);

    db->wake_queued = false;
    return db;
}
