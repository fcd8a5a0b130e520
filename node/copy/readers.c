#include "node/copy/readers.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/inotify.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "base/sidecar.h"
#include "node/copy/db_state.h"
#include "node/core/catalog.h"
#include "node/node.h"
#include "replication/commit/programs.h"
#include "vfs/file/other_users.h"

#define BUCKETS 4096u
/* After a sign of a reader, the file is not watched for this long, so that a
 * program that connects for every request costs the node nothing. */
#define BLIND_US 15000000u
#define UNREAD_US 60000000u
/* Without a watch, a step checks the locks if it has not for this long. */
#define UNWATCHED_US 1000000u

/* Opens are not seen until readers_start() has succeeded. */
struct readers {
    struct list *buckets; /* Owned: the armed databases, by their watch. */
    int fd;               /* This is the inotify instance, or -errno. */
    uv_poll_t poll;
};

struct readers *readers_new(void)
{
    return must_alloc(sizeof(struct readers));
}

static void note_reader(struct database *db)
{
    struct db_readers *r = db->readers;

    r->check_us = db_now(db) + BLIND_US;
    r->until_us = r->check_us + UNREAD_US;
}

/* The node opens the file itself when it scans it. */
static bool is_settled(const struct database *db)
{
    return db->copy.state == DB_READY && !db->copy.stale && db->apply != NULL &&
           !copy_is_leaving(db);
}

static struct list *bucket_of(const struct readers *all, int watch)
{
    return &all->buckets[(unsigned)watch % BUCKETS];
}

static void on_event(struct node *n, const struct inotify_event *event)
{
    struct list *bucket = bucket_of(n->readers, event->wd);

    for (struct list *l = bucket->next; l != bucket; l = l->next) {
        struct database *db = LIST_ENTRY(l, struct db_readers, link)->db;

        if (db->readers->watch == event->wd) {
            list_remove(l);
            db->readers->check_us = 0;
            if ((event->mask & IN_OPEN) != 0 && is_settled(db)) {
                note_reader(db);
            }
            node_wake(n, db);
            return;
        }
    }
}

/* Events were lost, so any watch may have fired. */
static void on_overflow(struct node *n)
{
    for (unsigned i = 0; i < BUCKETS; i++) {
        struct list *l;

        while ((l = list_pop(&n->readers->buckets[i])) != NULL) {
            struct database *db = LIST_ENTRY(l, struct db_readers, link)->db;

            db->readers->check_us = 0;
            node_wake(n, db);
        }
    }
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct node *n = poll->data;
    _Alignas(struct inotify_event) char bytes[4096];
    ssize_t len = read(n->readers->fd, bytes, sizeof bytes);

    (void)status;
    (void)events;
    for (ssize_t at = 0; at < len;) {
        const struct inotify_event *event = (const void *)(bytes + at);

        if ((event->mask & IN_Q_OVERFLOW) != 0) {
            on_overflow(n);
        } else {
            on_event(n, event);
        }
        at += (ssize_t)(sizeof *event + event->len);
    }
}

static void log_unwatched(int err)
{
    static bool logged;

    if (!logged) {
        logged = true;
        log_warn("readers_not_watched",
                 "why=\"inotify failed: %s. A short-lived reader may miss a "
                 "commit that has just returned on another node. Raise "
                 "fs.inotify.max_user_watches and max_user_instances, or use "
                 "-read-your-writes always\"",
                 err_str(err));
    }
}

/* Returns true if the next open is going to be reported. */
static bool arm(struct node *n, struct database *db)
{
    struct db_readers *r = db->readers;
    char path[PATH_MAX + 8];

    if (n->readers->buckets == NULL) {
        r->watch = n->readers->fd;
        return false;
    }
    if (!list_empty(&r->link)) {
        return true;
    }
    sidecar_path(path, sizeof path, db->path, SIDECAR_SHM);
    r->watch = inotify_add_watch(n->readers->fd, path, IN_OPEN | IN_ONESHOT);
    if (r->watch >= 0) {
        list_push(bucket_of(n->readers, r->watch), &r->link);
        return true;
    }
    r->watch = -errno;
    if (readers_lack_watch(db)) {
        log_unwatched(r->watch);
    }
    return false;
}

bool readers_lack_watch(const struct database *db)
{
    int watch = db->readers->watch;

    return watch < 0 && watch != -ENOENT && watch != -EACCES;
}

bool readers_check(struct node *n, struct database *db)
{
    struct db_readers *r = db->readers;
    uint64_t now = db_now(db);

    if (!is_settled(db)) {
        list_remove(&r->link);
        r->check_us = 0;
        r->watch = 0;
        return now < r->until_us;
    }
    if (now >= r->check_us && !copy_is_busy(db)) {
        /* The watch comes first, so that no connection is missed in between. */
        r->check_us = arm(n, db) ? UINT64_MAX : now + UNWATCHED_US;
        if (programs_connected(db, 1) || other_users_connected(db->apply)) {
            note_reader(db);
        }
    }
    if (now < r->until_us && now < r->check_us) {
        db_wake_after(
            db, (r->check_us < r->until_us ? r->check_us : r->until_us) - now);
    }
    return now < r->until_us;
}

void readers_start(struct node *n)
{
    struct readers *all = n->readers;

    all->fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    if (all->fd < 0) {
        all->fd = -errno;
        log_unwatched(all->fd);
        return;
    }
    all->buckets = malloc(BUCKETS * sizeof *all->buckets);
    if (all->buckets == NULL ||
        uv_poll_init(n->loop, &all->poll, all->fd) != 0) {
        log_unwatched(-ENOMEM);
        free(all->buckets);
        all->buckets = NULL;
        close(all->fd);
        all->fd = -ENOMEM;
        return;
    }
    for (unsigned i = 0; i < BUCKETS; i++) {
        list_init(&all->buckets[i]);
    }
    all->poll.data = n;
    uv_poll_start(&all->poll, UV_READABLE, on_readable);
}

void readers_retry(struct node *n)
{
    if (n->readers->fd < 0) {
        readers_start(n);
    }
}

void readers_stop(struct node *n)
{
    struct readers *all = n->readers;

    if (all->buckets == NULL) {
        return;
    }
    for_each_database (db, n) {
        list_remove(&db->readers->link);
    }
    uv_close((uv_handle_t *)&all->poll, NULL);
    close(all->fd);
    free(all->buckets);
    all->buckets = NULL;
}
