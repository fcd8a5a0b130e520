/* inotify tells at once when a name in the folder of a database changes. Not
 * every file system has it, and a user has a limited number: so a timer
 * compares what is open with what is at the paths, too, and so does each
 * session that comes. A content that was written over shows by the time of the
 * last change: only jobs of this node write to a managed database file.
 *
 * The timer looks at a fixed number of databases in turn, and at those that are
 * new, have had an event, or are waiting for something at their path. */
#include "node/copy/control/file_watch.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "node/archive/archiver.h"
#include "node/catalog/descriptors.h"
#include "node/catalog/detach.h"
#include "node/copy/changed.h"
#include "node/copy/chmod.h"
#include "node/copy/db_state.h"
#include "node/copy/found_file.h"
#include "node/copy/hard_links.h"
#include "node/copy/readers.h"
#include "node/copy/scrub.h"
#include "node/copy/socket_path.h"
#include "node/core/catalog.h"
#include "node/core/job.h"
#include "node/directory/folder.h"
#include "node/directory/location.h"
#include "node/sessions/server.h"
#include "node/transfer/images.h"
#include "pane/conditions.h"
#include "replication/copy/health.h"
#include "vfs/file/base_files.h"
#include "vfs/file/other_users.h"
#include "vfs/shared/slot_word.h"

#define LOOK_MS 250u
/* A path in -db-dir without a file, a session or a database is detached after
 * this time. node/files/abandoned_import.c handles the paths of imports. */
#define FORGET_US 2000000u

/* With more databases than this, a round takes longer than LOOK_MS. */
#define ROUND_STEP 32u
#define UNCHECKED_STEP 256u
#define READS_MAX 256u /* So many reads empty a full queue of events. */
/* A program with a connection per request closes the files all the time. After
 * so many closes within LOOK_MS, events are read only every BATCH_MS. */
#define CLOSES_BEFORE_BATCHING 96u
#define BATCH_MS 5u
#define NAME_EVENTS (IN_CREATE | IN_DELETE | IN_MOVE)

struct file_watch {
    struct node *node;
    uv_timer_t timer;
    uv_poll_t poll;
    uv_timer_t batch_timer; /* It runs while `poll` is stopped. */
    unsigned closes;        /* So many were read since the last look. */
    unsigned handles;       /* These are open. */
    int fd;                 /* This is the inotify instance, or -errno. */
    /* The timer last found this database without one of its watches. */
    char unwatched[DB_NAME_MAX + 1];
    struct list directories;
    struct hash_table by_number;
};

struct directory {
    struct list link;
    struct hash_link by_number; /* The hash is inotify's number for it. */
    char path[];                /* It ends with a slash. */
};

static void check_soon(struct node *n, struct database *db)
{
    if (list_empty(&db->entry->unchecked)) {
        list_push(&n->catalog->unchecked, &db->entry->unchecked);
    }
}

/* ---- the timer ----------------------------------------------------------- */

/* Has the file that could not be used been changed or taken away? */
static void look_at_refused(struct database *db)
{
    if (job_file_changed(db) || db->seen.size <= 0) {
        changed_report(db, PATH_WRITTEN);
    }
}

/* A program may bring it without the library; with it, it has the slot. */
static void look_for_content(struct database *db)
{
    if (!copy_awaits_content(db)) {
        db->files->absent_us = 0;
        return;
    }
    if (probe_path(db->path) != ERR_NOT_FOUND) {
        db->files->absent_us = 0;
        if (!job_file_changed(db) && found_file_is_complete(db->path) &&
            copy_claim(db, ACCESS_EXCLUSIVE)) {
            changed_report(db, PATH_FILLED);
        } else if (db->seen.size > 0 && file_is_unfinished(db->path) &&
                   copy_claim(db, ACCESS_EXCLUSIVE)) {
            copy_scan_obsolete(db); /* Its writer has died. */
        }
    } else if (db->files->absent_us == 0) {
        db->files->absent_us = db_now(db);
    } else if (database_is_of_directory(db) && list_empty(&db->sessions) &&
               db->caught_up &&
               strstr(db->path, "/" FILE_INCOMING_PREFIX) == NULL &&
               !database_awaits_archive(db, NULL, 0) &&
               db_now(db) - db->files->absent_us >= FORGET_US) {
        detach_if_unknown(db);
    }
}

/* The inode is 0 if the directory cannot be examined. */
static struct file_identity directory_of(const struct database *db)
{
    char path[PATH_MAX];
    struct stat st = {.st_ino = 0};

    snprintf(path, sizeof path, "%.*s/",
             (int)(strrchr(db->path, '/') - db->path), db->path);
    (void)stat(path, &st);
    return (struct file_identity){st.st_dev, st.st_ino};
}

bool file_watch_has_directory(const struct database *db)
{
    struct file_identity now = directory_of(db);

    return now.inode != 0 && now.inode == db->files->directory.inode &&
           now.device == db->files->directory.device;
}

/* Sets db->files->folder to the watch descriptor, or to -errno. All databases
 * of a directory get the same descriptor. */
static void watch_directory(struct file_watch *w, struct database *db)
{
    size_t len = (size_t)(strrchr(db->path, '/') - db->path) + 1;
    struct directory *d;

    if (w == NULL || w->fd < 0) {
        db->files->folder = w == NULL ? -ENOENT : w->fd;
        return;
    }
    d = must_alloc(sizeof *d + len + 1);
    memcpy(d->path, db->path, len);
    db->files->folder = inotify_add_watch(
        w->fd, d->path, NAME_EVENTS | IN_ATTRIB | IN_CLOSE_WRITE);
    if (db->files->folder < 0) {
        db->files->folder = -errno;
        free(d);
        return;
    }
    for_each_hashed (l, &w->by_number, (uint32_t)db->files->folder) {
        if (strcmp(LIST_ENTRY(l, struct directory, by_number)->path, d->path) ==
            0) {
            free(d);
            return;
        }
    }
    list_push(&w->directories, &d->link);
    hash_table_put(&w->by_number, &d->by_number, (uint32_t)db->files->folder);
}

void file_watch_add(struct node *n, struct database *db)
{
    db->files->directory = directory_of(db);
    watch_directory(n->file_watch, db);
}

/* Other conditions report a directory that is missing or inaccessible. */
static bool lacks_watch(const struct database *db)
{
    int watch = db->files->folder;

    return (watch < 0 && watch != -ENOENT && watch != -EACCES) ||
           readers_lack_watch(db);
}

static void repair_watches(struct node *n, struct database *db)
{
    struct file_watch *w = n->file_watch;

    if (db->files->folder == 0) {
        file_watch_add(n, db);
    } else if (db->files->folder < 0 && w->fd >= 0 &&
               file_watch_has_directory(db)) {
        watch_directory(w, db);
    }
    if (readers_lack_watch(db)) {
        node_wake(n, db);
    }
    if (lacks_watch(db)) {
        memcpy(w->unwatched, db->name, sizeof w->unwatched);
    }
}

void file_watch_conditions(const struct node *n, struct conditions *found)
{
    const struct file_watch *w = n->file_watch;
    const struct database *db =
        w != NULL ? catalog_find(n, w->unwatched) : NULL;

    if (db != NULL && lacks_watch(db)) {
        conditions_add(found, CONDITION_NOT_WATCHED,
                       "inotify cannot watch %s, so the node notices its "
                       "readers and changes late",
                       db->path);
    }
}

static void forget_directory(struct file_watch *w, struct directory *d)
{
    list_remove(&d->link);
    hash_table_remove(&w->by_number, &d->by_number);
    free(d);
}

/* ---- the socket and the slot file ---------------------------------------- */

static uint64_t inode_of(const struct database *db, const char *suffix)
{
    char path[PATH_MAX + 32];
    struct stat st;

    snprintf(path, sizeof path, "%s-marmot%s", db->path, suffix);
    if (suffix[0] == '\0') {
        return socket_identity(path);
    }
    /* One that was cut is none any more. */
    return stat(path, &st) != 0 ||
                   (S_ISREG(st.st_mode) && st.st_size < (off_t)sizeof *db->slot)
               ? 0
               : st.st_ino;
}

static bool can_examine(const struct database *db, const char *suffix)
{
    char path[PATH_MAX + 32];
    struct stat st;
    int rv;

    snprintf(path, sizeof path, "%s-marmot%s", db->path, suffix);
    rv = probe_stat(path, &st);
    return rv == 0 || rv == ERR_NOT_FOUND;
}

static void set_fault(struct database *db, const char *why)
{
    if (why != NULL && !db->files->no_socket) {
        log_error("no_socket", "db=%s why=\"%s\"", db->name, why);
        db_wake(db);
    }
    if (why != NULL || db->files->no_socket) {
        health_fault(db, why);
    }
    db->files->no_socket = why != NULL;
}

/* A subdirectory of -db-dir may have been removed. */
static void repair_directory(const struct node *n, struct database *db)
{
    if (!database_is_of_directory(db)) {
        return;
    }
    if (db->m == NULL && db->copy.state != DB_ENROLLING) {
        detach_if_unknown(db);
    } else if (db->copy.state != DB_RESTORING) {
        location_make_parents(n, db->path);
    }
}

/* Programs find their node by them. There is one slot at any time: sessions
 * that share the one before are closed, while none of them has it. */
static void look_at_socket(struct node *n, struct database *db)
{
    uint64_t socket = inode_of(db, ""), slot = inode_of(db, SLOT_SUFFIX);
    char why[TEXT_MAX];

    if (db->files->socket == 0 && db->server != NULL) {
        db->files->socket = socket;
    }
    if (socket != 0 && socket == db->files->socket && slot != 0 &&
        slot == db->files->slot) {
        set_fault(db, NULL);
        return;
    }
    check_soon(n, db);
    if (!can_examine(db, "") || !can_examine(db, SLOT_SUFFIX)) {
        set_fault(db,
                  "the node cannot examine the database's files. Check the "
                  "disk, and the node's access to their directory");
        return;
    }
    if (!copy_claim(db, ACCESS_EXCLUSIVE)) {
        return;
    }
    if (db->server != NULL) {
        log_warn("socket_gone",
                 "db=%s path=%s-marmot why=\"the socket or its -slot file was "
                 "deleted or truncated; both are recreated\"",
                 db->name, db->path);
    }
    server_stop(db);
    server_close_slot_file(db);
    db->files->socket = 0;
    if (server_start(n, db, why, sizeof why) != 0) {
        server_stop(db);
        repair_directory(n, db);
        set_fault(db, copy_is_leaving(db) ? NULL : why);
    } else {
        set_fault(db, NULL);
    }
}

/* The header is also invalid for a moment in each commit, so it is read again
 * when no session has the write lock. */
static void look_at_index(struct node *n, struct database *db)
{
    if (db->copy.state != DB_READY || !other_users_need_recovery(db->apply)) {
        return;
    }
    if (copy_claim(db, ACCESS_EXCLUSIVE) &&
        other_users_need_recovery(db->apply)) {
        copy_mark_stale(db);
    }
    node_wake(n, db);
}

/* If the node has started on an empty mount point, and no other node has the
 * content, only the disk that is mounted later can bring the file back. */
static void look_for_mount(struct node *n, struct database *db)
{
    if (db->copy.state == DB_FETCHING &&
        db->copy.blocked == BLOCKED_NO_SOURCE &&
        !file_watch_has_directory(db) && probe_path(db->path) == 0 &&
        copy_claim(db, ACCESS_EXCLUSIVE)) {
        image_fetch_cancel(db);
        file_watch_add(n, db);
        changed_report(db, PATH_MOUNTED);
    }
}

static void look_at(struct node *n, struct database *db)
{
    list_remove(&db->entry->unchecked);
    repair_watches(n, db);
    hard_links_check(n, db);
    if (copy_is_busy(db) || db->copy.state == DB_REFUSED ||
        (db->apply == NULL && db->entry->pace.state != PACE_WAITING)) {
        check_soon(n, db);
    }
    if (scrub_is_due(db)) {
        node_wake(n, db);
    }
    if (copy_is_leaving(db) || copy_is_busy(db)) {
        return;
    }
    look_at_socket(n, db);
    if (copy_is_leaving(db)) {
        return;
    }
    if (chmod_check(n, db)) {
        check_soon(n, db);
    }
    server_share(db);
    if (db->copy.blocked == BLOCKED_NOT_ENROLLED &&
        database_is_of_directory(db) && !detach_has_file(db)) {
        detach_if_unknown(db);
        folder_file_appeared(n, db->path); /* Another file may be there. */
        return;
    }
    if (db->copy.state == DB_REFUSED) {
        look_at_refused(db);
        return;
    }
    if (db->apply == NULL) {
        look_for_content(db);
        look_for_mount(n, db);
        return;
    }
    changed_look(db);
    changed_look_at_logs(db);
    look_at_index(n, db);
    descriptors_checked(db);
    (void)job_file_changed(db); /* It counts the hard links. */
}

/* Returns the database that has `path` as its file or as a side file. */
static struct database *owner_of(const struct node *n, char *path)
{
    struct database *db = catalog_find_path(n, path);
    const char *name = strrchr(path, '/');

    for (char *end = path + strlen(path); db == NULL && end > name; end--) {
        if (*end == '-') {
            *end = '\0';
            db = catalog_find_path(n, path);
            *end = '-';
        }
    }
    return db;
}

/* The next commit would overwrite a -wal that was copied in, so the node looks
 * at once. It leaves that to the timer if programs close files all the time. */
static void on_file_closed(struct node *n, char *path)
{
    const char *suffix = strrchr(path, '-');
    struct database *db =
        suffix != NULL && (strcmp(suffix, SIDECAR_WAL) == 0 ||
                           strcmp(suffix, SIDECAR_JOURNAL) == 0)
            ? owner_of(n, path)
            : NULL;

    if (db == NULL) {
        return;
    }
    check_soon(n, db);
    if (n->file_watch->closes < CLOSES_BEFORE_BATCHING) {
        changed_look_at_logs(db);
    }
}

static void on_name(struct node *n, const struct directory *d,
                    const struct inotify_event *e)
{
    char path[PATH_MAX + NAME_MAX];
    struct database *db;

    snprintf(path, sizeof path, "%s%s", d->path, e->name);
    db = (e->mask & NAME_EVENTS) != 0 ? owner_of(n, path)
                                      : catalog_find_path(n, path);
    if (db != NULL) {
        check_soon(n, db);
        if ((e->mask & IN_ATTRIB) != 0) {
            archiver_permissions_changed(n, db);
            (void)chmod_check(n, db); /* The next commit may be a secret. */
        }
    } else if ((e->mask & IN_ATTRIB) != 0) {
        folder_file_appeared(n, path);
    } else if ((e->mask & IN_CLOSE_WRITE) != 0) {
        on_file_closed(n, path);
    }
    if ((e->mask & NAME_EVENTS) != 0) {
        if (db != NULL) {
            (void)changed_look(db);
        }
        hard_links_meet(n, path);
    }
}

/* Returns false if there were no events. */
static bool read_events(struct file_watch *w)
{
    char bytes[4096]
        __attribute__((aligned(__alignof__(struct inotify_event))));
    ssize_t len = read(w->fd, bytes, sizeof bytes);

    for (ssize_t at = 0; at < len && !w->node->stopping;) {
        const struct inotify_event *e = (const void *)(bytes + at);
        struct hash_link *next =
            hash_table_first(&w->by_number, (uint32_t)e->wd);
        while (next != NULL) {
            struct directory *d = LIST_ENTRY(next, struct directory, by_number);
            next = hash_table_next(next);
            if ((e->mask & IN_IGNORED) != 0) {
                forget_directory(w, d);
            } else if (e->len > 0) {
                on_name(w->node, d, e);
            }
        }
        w->closes += (e->mask & IN_CLOSE_WRITE) != 0;
        at += (ssize_t)(sizeof *e + e->len);
    }
    return len > 0;
}

static void on_batch_due(uv_timer_t *timer);

static void on_names(uv_poll_t *poll, int status, int events)
{
    struct file_watch *w = poll->data;

    (void)status;
    (void)events;
    (void)read_events(w);
    if (w->closes >= CLOSES_BEFORE_BATCHING && !w->node->stopping) {
        uv_poll_stop(poll);
        uv_timer_start(&w->batch_timer, on_batch_due, BATCH_MS, 0);
    }
}

static void on_batch_due(uv_timer_t *timer)
{
    struct file_watch *w = timer->data;

    uv_poll_start(&w->poll, UV_READABLE, on_names);
    for (unsigned i = 0; i < READS_MAX && read_events(w); i++) {
    }
}

static void open_instance(struct file_watch *w)
{
    w->fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    if (w->fd < 0) {
        w->fd = -errno;
        return;
    }
    uv_poll_init(w->node->loop, &w->poll, w->fd);
    w->poll.data = w;
    uv_poll_start(&w->poll, UV_READABLE, on_names);
    uv_timer_init(w->node->loop, &w->batch_timer);
    w->batch_timer.data = w;
    w->handles += 2;
}

static void on_timer(uv_timer_t *timer)
{
    struct file_watch *w = timer->data;
    struct node *n = w->node;
    struct list due, *l;

    if (n->stopping) {
        return;
    }
    if (w->fd < 0 && w->fd != -ENOSYS) {
        open_instance(w);
    }
    readers_retry(n);
    w->closes = 0;
    for (unsigned i = 0; i < ROUND_STEP && i < catalog_count(n); i++) {
        check_soon(n, catalog_next(n, CURSOR_FILES));
    }
    list_init(&due); /* A look may ask for another one, in the next tick. */
    for (unsigned i = 0;
         i < UNCHECKED_STEP && (l = list_pop(&n->catalog->unchecked)) != NULL;
         i++) {
        list_push(&due, l);
    }
    while ((l = list_first(&due)) != NULL) {
        look_at(n, CATALOG_DB(l, unchecked));
    }
    hard_links_forget(n);
}

void file_watch_init(struct node *n)
{
    struct file_watch *w = n->file_watch = must_alloc(sizeof *w);

    w->node = n;
    list_init(&w->directories);
    uv_timer_init(n->loop, &w->timer);
    w->timer.data = w;
    uv_timer_start(&w->timer, on_timer, 0, LOOK_MS);
    w->handles = 1;
    open_instance(w);
}

static void on_closed(uv_handle_t *h)
{
    struct file_watch *w = h->data;

    if (--w->handles > 0) {
        return;
    }
    if (w->fd >= 0) {
        close(w->fd);
    }
    while (!list_empty(&w->directories)) {
        forget_directory(
            w, LIST_ENTRY(w->directories.next, struct directory, link));
    }
    hash_table_close(&w->by_number);
    free(w);
}

void file_watch_close(struct node *n)
{
    struct file_watch *w = n->file_watch;

    hard_links_close(n);
    n->file_watch = NULL;
    if (w == NULL) {
        return; /* The start did not come so far. */
    }
    uv_close((uv_handle_t *)&w->timer, on_closed);
    if (w->fd >= 0) {
        uv_close((uv_handle_t *)&w->poll, on_closed);
        uv_close((uv_handle_t *)&w->batch_timer, on_closed);
    }
}
