/* Delivers stored change events to HTTP clients and to the receivers of
 * -publish. Each subscription has a reader (reader.h) with a buffer, which the
 * consumer empties with follow_read(). If the buffer is empty and newer events
 * may be shown, a worker thread refills it from the event files, and the
 * consumer is then woken. A subscription that is closed meanwhile is freed
 * afterwards.
 *
 * A history identifies the database and the cluster to which the txids belong.
 * The stream ends if the database's name passes to another history, the
 * database leaves the node, the next events are no longer stored, or the node
 * stops.
 *
 * At most LISTENERS_MAX HTTP clients are served at once. After 10 s without
 * output, a client gets a comment that keeps its connection open. */
#include "node/changes/subscription.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "node/changes/backlog.h"
#include "node/changes/capture.h"
#include "node/changes/changes_internal.h"
#include "node/core/catalog.h"
#include "node/core/wake.h"
#include "node/core/work.h"

#define LISTENERS_MAX 32u
#define QUIET_US 10000000u
/* This keep-alive comment amounts to more than one byte per second. */
#define QUIET ": nothing new yet\n\n"

struct pane_lines {
    struct list link; /* in changes.readers */
    struct node *node;
    char name[DB_NAME_MAX + 1];
    const struct backlog *backlog; /* It is NULL for a hosted database. */
    char *tables;                  /* NULL selects all tables. */
    /* The name may pass to another database, so the reader keeps to this
     * history. It is "" until the first database has events. */
    char history[ROWS_HISTORY_BYTES];
    void (*wake)(void *arg);
    void *arg;
    struct lines_reader reader;
    struct lines_shown shown; /* The last fill could read this far. */
    size_t sent;              /* This many bytes of reader.out were sent. */
    uint64_t spoke_us;
    uint64_t pass_upto; /* copied to the reader before each fill */
    uv_work_t work;
    struct lines_shown end; /* A frozen reader does not go beyond this. */
    bool working, closed, frozen;
    bool stale; /* The files have changed under the reader. */
    int rv;
};

/* Returns the loop's view of how far the events may be read. */
static struct lines_shown shown_of(const struct pane_lines *l)
{
    const struct database *db = catalog_find(l->node, l->name);
    const struct lines_shown none = {0};

    if (l->backlog != NULL) {
        return l->backlog->shown;
    }
    /* After a rename, the directory may still have another database's files. */
    return db == NULL || db->capture == NULL ||
                   strcmp(db->capture->name, l->name) != 0
               ? none
               : db->capture->shown;
}

static int check(struct node *n, const char *name, char *why, size_t size)
{
    if (catalog_find(n, name) == NULL) {
        snprintf(why, size, "this node has no database %s", name);
        return ERR_NOT_FOUND;
    }
    if (n->changes == NULL) {
        snprintf(why, size,
                 "this node has no change events: start it with -changes DIR, "
                 "or ask another node");
        return ERR_NOT_FOUND;
    }
    return 0;
}

static unsigned count_listeners(const struct node *n)
{
    unsigned count = 0;

    for (struct list *i = n->changes->readers.next; i != &n->changes->readers;
         i = i->next) {
        const struct pane_lines *l = LIST_ENTRY(i, struct pane_lines, link);
        count += !l->reader.raw && !l->closed;
    }
    return count;
}

/* Returns true if the client's txids belong to another history. A reader
 * without a history takes the first that it sees. */
static bool history_differs(struct pane_lines *l)
{
    const struct database *db = catalog_find(l->node, l->name);

    if (l->backlog != NULL || db == NULL || db->capture == NULL ||
        !db->capture->open) {
        return false;
    }
    if (l->history[0] == '\0') {
        memcpy(l->history, db->capture->lines.history, sizeof l->history);
    }
    return strcmp(l->history, db->capture->lines.history) != 0;
}

static int open_reader(struct pane_lines *l, uint64_t after, uint64_t last,
                       char *why, size_t size)
{
    char dir[PATH_MAX];
    int rv;

    if (history_differs(l)) {
        snprintf(why, size,
                 "%s has another history now. Download /backup/NAME, and "
                 "continue after its X-Marmot-Position",
                 l->name);
        return ERR_MISMATCH;
    }
    snprintf(dir, sizeof dir, "%.*s/%s", PATH_MAX - DB_NAME_MAX - 2,
             l->node->options->changes, l->name);
    rv = lines_reader_open(&l->reader,
                           l->backlog != NULL ? l->backlog->dir : dir,
                           after == PANE_LINES_NEW      ? last
                           : after == PANE_LINES_OLDEST ? READ_OLDEST
                                                        : after);
    if (rv != 0) {
        snprintf(why, size,
                 rv == ERR_NOT_FOUND
                     ? "the events after %" PRIu64
                       " are no longer stored. Download /backup/NAME, and "
                       "continue after its X-Marmot-Position"
                     : "the events after %" PRIu64 " cannot be read",
                 after);
    }
    return rv == ERR_NOT_FOUND ? ERR_MISMATCH : rv;
}

static void close_reader(struct pane_lines *l)
{
    lines_reader_close(&l->reader);
    free(l->tables);
    free(l);
}

int follow_open_raw(struct node *n, const struct pane_lines_wanted *wanted,
                    struct pane_lines **out, struct pane_lines_head *head,
                    char *why, size_t size)
{
    struct pane_lines *l;
    int rv = wanted->backlog != NULL ? 0 : check(n, wanted->db, why, size);

    if (rv != 0) {
        return rv;
    }
    l = calloc(1, sizeof *l);
    if (l != NULL && wanted->tables != NULL) {
        l->tables = strdup(wanted->tables);
    }
    if (l == NULL || (l->tables == NULL && wanted->tables != NULL)) {
        free(l);
        snprintf(why, size, "out of memory");
        return -ENOMEM;
    }
    l->node = n;
    l->backlog = wanted->backlog;
    snprintf(l->name, sizeof l->name, "%s", wanted->db);
    snprintf(l->history, sizeof l->history, "%s", wanted->history);
    l->wake = wanted->wake;
    l->arg = wanted->arg;
    l->work.data = l;
    head->last = shown_of(l).last;
    rv = open_reader(l, wanted->after, head->last, why, size);
    if (rv != 0) {
        close_reader(l);
        return rv;
    }
    l->reader.tables = l->tables;
    head->after = l->reader.after;
    l->reader.raw = true;
    list_push(&n->changes->readers, &l->link);
    *out = l;
    return 0;
}

/* The stream begins with an id, so that a browser that reconnects before its
 * first event still continues from the right place. */
static void begin_events(struct pane_lines *l)
{
    const char *history = l->history;
    char id[64];

    snprintf(id, sizeof id, "id: %s%s%" PRIu64 "\n\n", history,
             *history != '\0' ? ":" : "", l->reader.after);
    l->reader.raw = false;
    buf_append(&l->reader.out, id, strlen(id));
}

int follow_open(struct node *n, const struct pane_lines_wanted *wanted,
                struct pane_lines **out, struct pane_lines_head *head,
                char *why, size_t size)
{
    int rv;

    if (n->changes != NULL && count_listeners(n) >= LISTENERS_MAX) {
        snprintf(why, size, "the limit of %u change streams is reached",
                 LISTENERS_MAX);
        return ERR_BUSY;
    }
    rv = follow_open_raw(n, wanted, out, head, why, size);
    if (rv == 0) {
        begin_events(*out);
    }
    return rv;
}

static void follow_free(struct pane_lines *l)
{
    list_remove(&l->link);
    close_reader(l);
}

void follow_strict(struct pane_lines *l)
{
    l->reader.strict.on = true;
}

uint64_t follow_skipped(const struct pane_lines *l, uint64_t acknowledged)
{
    return !l->working && l->rv == 0 && l->reader.strict.on &&
                   l->reader.strict.delivered <= acknowledged
               ? l->reader.after
               : 0;
}

void follow_pass(struct pane_lines *l, uint64_t txid)
{
    l->pass_upto = txid;
}

uint64_t follow_hole(const struct pane_lines *l)
{
    return l->working || l->reader.out.len > 0 || l->reader.hole <= l->pass_upto
               ? 0
               : l->reader.hole;
}

uint64_t follow_missing(const struct pane_lines *l)
{
    uint64_t hole = follow_hole(l);

    return hole != 0 && hole == l->reader.missing ? hole : 0;
}

bool follow_hole_is_common(const struct pane_lines *l)
{
    return follow_hole(l) != 0 && l->reader.hole == l->reader.common;
}

static struct lines_shown end_of(const struct pane_lines *l)
{
    return l->frozen ? l->end : shown_of(l);
}

void follow_freeze(struct pane_lines *l)
{
    l->end = end_of(l);
    l->frozen = true;
}

bool follow_is_at_end(const struct pane_lines *l)
{
    return !l->working && l->sent == l->reader.out.len &&
           l->reader.after >= end_of(l).last;
}

uint64_t follow_after(const struct pane_lines *l)
{
    return l->reader.after;
}

static void on_work(uv_work_t *w)
{
    struct pane_lines *l = w->data;

    l->rv = lines_reader_fill(&l->reader, &l->shown);
}

static void on_done(uv_work_t *w, int status)
{
    struct pane_lines *l = w->data;
    struct database *db = l->rv == ERR_NOT_FOUND && !l->node->stopping
                              ? catalog_find(l->node, l->name)
                              : NULL;

    (void)status;
    l->working = false;
    if (!l->closed && history_differs(l)) {
        buf_reset(&l->reader.out); /* The fill may have read the wrong files. */
        l->rv = ERR_MISMATCH;
    }
    if (db != NULL) {
        node_wake(l->node, db); /* changes_step() checks the files. */
    }
    if (l->closed) {
        follow_free(l);
    } else {
        l->wake(l->arg);
    }
}

/* The stream ends if the database is detached or events are missing. The client
 * receives the reason when it reconnects. */
long follow_read(struct pane_lines *l, void *out, size_t max)
{
    struct buf *events = &l->reader.out;
    struct lines_shown shown;
    size_t len;

    if (l->working) {
        return 0;
    }
    len = events->len - l->sent;
    if (len > 0) {
        len = len < max ? len : max;
        memcpy(out, events->data + l->sent, len);
        l->sent += len;
        l->spoke_us = l->node->env.now_us(l->node);
        return (long)len;
    }
    buf_reset(events);
    l->sent = 0;
    if (l->rv != 0 ||
        (l->reader.raw ? l->node->sessions_closed : l->node->stopping) ||
        (l->backlog == NULL && catalog_find(l->node, l->name) == NULL)) {
        return l->rv != 0 ? l->rv : ERR_CLOSED;
    }
    if (history_differs(l)) {
        return ERR_MISMATCH;
    }
    if (l->stale) {
        return ERR_NOT_FOUND;
    }
    shown = end_of(l);
    if (shown.last <= l->reader.after || follow_hole(l) != 0) {
        return 0;
    }
    l->reader.pass_upto = l->pass_upto;
    l->reader.hole = 0;
    l->shown = shown;
    l->working = true;
    work_queue(l->node->loop, &l->work, on_work, on_done);
    return 0;
}

void follow_close(struct pane_lines *l)
{
    l->closed = true;
    if (!l->working) {
        follow_free(l);
    }
}

void follow_wake(struct node *n, const struct database *db)
{
    struct list *next; /* A callback may free its listener. */

    for (struct list *i = n->changes->readers.next; i != &n->changes->readers;
         i = next) {
        struct pane_lines *l = LIST_ENTRY(i, struct pane_lines, link);
        next = i->next;
        if (!l->closed && strcmp(l->name, db->name) == 0) {
            l->wake(l->arg);
        }
    }
}

void follow_invalidate(struct node *n, const char *name)
{
    for (struct list *i = n->changes->readers.next; i != &n->changes->readers;
         i = i->next) {
        struct pane_lines *l = LIST_ENTRY(i, struct pane_lines, link);
        l->stale = l->stale || strcmp(l->name, name) == 0;
    }
}

void follow_tick(struct node *n)
{
    uint64_t now = n->env.now_us(n);
    struct list *next;

    for (struct list *i = n->changes->readers.next; i != &n->changes->readers;
         i = next) {
        struct pane_lines *l = LIST_ENTRY(i, struct pane_lines, link);
        next = i->next;
        if (!l->closed && !l->working && now - l->spoke_us > QUIET_US &&
            l->reader.out.len == 0 && !l->reader.raw) {
            buf_append(&l->reader.out, QUIET, strlen(QUIET));
        }
        if (!l->closed && !l->working) {
            /* This also ends the stream of a detached database. */
            l->wake(l->arg);
        }
    }
}
