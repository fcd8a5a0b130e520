/* A file in -db-dir becomes a database in one of three ways: a program asks for
 * it (folder_news.h), a scan finds it, or the cluster has its name.
 *
 * A program without the library may be writing to a file that a scan finds. The
 * node waits for a moment without a transaction, switches the file to WAL mode,
 * and only then attaches it.
 *
 * inotify names the files of the directory itself that have to be examined. The
 * whole directory is read only at the start, and when inotify has lost events.
 * A worker thread scans the subdirectories every few seconds, because they may
 * hold many files. */
#include "node/directory/folder.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/local_files.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "base/probe.h"
#include "node/catalog/detach.h"
#include "node/core/catalog.h"
#include "node/core/mounts.h"
#include "node/core/work.h"
#include "node/directory/folder_attach.h"
#include "node/directory/folder_claim.h"
#include "node/directory/folder_lookup.h"
#include "node/directory/folder_reserve.h"
#include "node/directory/folder_walk.h"
#include "node/directory/location.h"
#include "node/directory/move_journal.h"
#include "node/directory/path_lock.h"
#include "vfs/file/image/image.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/reserve_request.h"

#define SCAN_MS 200u
#define TICK_MS 1000u
#define RECREATE_US 10000000u
#define WALK_EVERY_US 3000000u
/* The pause after a long walk is this multiple of the walk's CPU time. */
#define WALK_PAUSE_FACTOR 200u
#define WALK_BYTES_MAX (16u << 20)
/* A busy program releases its lock only briefly. The loop has other work too,
 * so it polls for such a moment at this interval. */
#define LOOK_AGAIN_MS 20u

/* The loop examines this many files before it turns to other work. */
#define FILES_AT_ONCE 64u
#define EVENTS \
    (IN_ATTRIB | IN_CREATE | IN_DELETE | IN_MODIFY | IN_MOVE | IN_ONLYDIR)

static void release(struct folder *f)
{
    if (--f->closing == 0) {
        if (f->events_fd >= 0) {
            close(f->events_fd);
        }
        free(f);
    }
}

/* ---- scans --------------------------------------------------------------- */

/* Safe in a worker thread. Files of SQLite and of the node are not opened while
 * their database has a socket, because closing them would drop locks. */
static bool may_be_database(const struct folder *f, const char *file)
{
    enum folder_file kind = folder_names_classify(file);
    enum folder_content content;
    struct stat st;
    char path[FOLDER_PATH_BYTES];

    folder_path_of(f, file, path);
    if (kind == FOLDER_FILE_OWN) {
        return false;
    }
    if (kind == FOLDER_FILE_SQLITE) {
        *strrchr(path, '-') = '\0';
        if (folder_walk_has_socket(path) || probe_path(path) != ERR_NOT_FOUND) {
            return false;
        }
        folder_path_of(f, file, path);
    }
    if (folder_walk_has_socket(path)) { /* the usual case: no need to read it */
        return stat(path, &st) == 0 && st.st_size > 0;
    }
    content = folder_walk_content(path);
    /* A program that cannot reach the node's socket marks its new file. */
    return content == FOLDER_CONTENT_NONE ? managed_is_marked(path)
                                          : content != FOLDER_CONTENT_OTHER;
}

static void on_scan(uv_timer_t *timer);

static void scan_soon(struct folder *f, uint64_t ms)
{
    if (!uv_is_active((uv_handle_t *)&f->scan_timer)) {
        uv_timer_start(&f->scan_timer, on_scan, ms, 0);
    }
}

static void enqueue(struct folder *f, const char *file, uint64_t ms)
{
    f->overflowed |= folder_queue_add(&f->changed, file) == NULL;
    scan_soon(f, ms);
}

/* A scan leaves an upload alone, so a program's request stays one. */
static void examine_later(struct folder *f, const char *file,
                          enum folder_source source)
{
    /* A file that has long been locked is unlikely to be released soon. */
    uint64_t ms = f->busy.said ? SCAN_MS : LOOK_AGAIN_MS;

    if (source == BY_PROGRAM) {
        (void)folder_queue_add(&f->requests, file);
        scan_soon(f, ms);
    } else {
        enqueue(f, file, ms);
    }
}

static void examine_for(struct folder *f, const char *file,
                        enum folder_source source)
{
    const struct database *db = folder_database_of(f, file);
    char why[FOLDER_WHY_BYTES] = "";
    unsigned busy = f->busy.count;

    if (node_is_follower(f->node)) {
        if (f->opening) {
            folder_host_unfinished(f, file);
        }
        return; /* Otherwise it hosts only what its source names. */
    }
    if (db != NULL && copy_is_leaving(db)) {
        enqueue(f, file, SCAN_MS); /* Another file may be at its path. */
    } else if (db == NULL && may_be_database(f, file)) {
        (void)folder_consider(f, file, source, why);
    } else if (db != NULL || !folder_is_unhosted(f, file)) {
        folder_queue_remove(&f->skipped, folder_queue_find(&f->skipped, file));
    }
    if (f->busy.count > busy) {
        examine_later(f, file, source);
    }
}

static bool examine(void *arg, const char *file)
{
    examine_for(arg, file, BY_SCAN);
    return true;
}

/* At a limit, the databases that were hosted before must come first. */
static bool examine_if_managed(void *arg, const char *file)
{
    char path[FOLDER_PATH_BYTES];

    if (folder_names_classify(file) != FOLDER_FILE_DATABASE) {
        return true;
    }
    folder_path_of(arg, file, path);
    image_remove_placeholder(path); /* Its name may be gone by now. */
    return !folder_walk_has_socket(path) || examine(arg, file);
}

static bool enqueue_if_new(void *arg, const char *file)
{
    enum folder_file kind = folder_names_classify(file);

    if (kind != FOLDER_FILE_OWN && kind != FOLDER_FILE_SQLITE &&
        folder_database_of(arg, file) == NULL) {
        enqueue(arg, file, 0);
    }
    return true;
}

static void scan_all(struct folder *f, folder_visit *visit)
{
    const struct options *o = f->node->options;
    int rv = folder_walk_top(o, visit, f);

    if (rv != 0) {
        log_warn("db_dir", "path=%s why=\"%s\"", o->db_dir, err_str(rv));
    }
}

static void scan_tree(struct folder *f, folder_visit *visit)
{
    scan_all(f, visit);
    if (!f->node->options->subdirs_local) {
        folder_walk_below(f->node->options, visit, f);
    }
}

void folder_scan_now(struct node *n)
{
    if (folder_is_there(n)) {
        scan_tree(n->folder, examine);
    }
}

static void examine_queue(struct folder *f, struct folder_queue *q,
                          enum folder_source source)
{
    unsigned count = folder_queue_count(q);
    char file[PATH_MAX];

    if (count > FILES_AT_ONCE) {
        scan_soon(f, 1);
    }
    for (unsigned i = 0; i < count && i < FILES_AT_ONCE; i++) {
        struct queued_name *next = folder_queue_rotate(q);
        snprintf(file, sizeof file, "%s", next->name);
        folder_queue_remove(q, next);
        examine_for(f, file, source);
    }
}

static void on_scan(uv_timer_t *timer)
{
    struct folder *f = timer->data;

    if (f->node->stopping) {
        return;
    }
    if (f->released) {
        f->released = false;
        folder_host_waiting(f, 4 * FILES_AT_ONCE);
    }
    f->busy.count = 0;
    examine_queue(f, &f->changed, BY_SCAN);
    examine_queue(f, &f->requests, BY_PROGRAM);
}

static void on_events(uv_poll_t *poll, int status, int events)
{
    char bytes[8192]
        __attribute__((aligned(__alignof__(struct inotify_event))));
    struct folder *f = poll->data;
    ssize_t len = read(f->events_fd, bytes, sizeof bytes);

    (void)status;
    (void)events;
    for (ssize_t at = 0; at < len;) {
        const struct inotify_event *e = (const void *)(bytes + at);
        enum folder_file kind =
            e->len == 0 ? FOLDER_FILE_OWN : folder_names_classify(e->name);
        f->overflowed |= (e->mask & IN_Q_OVERFLOW) != 0;
        if ((e->mask & IN_IGNORED) != 0 && e->wd == f->watch) {
            f->seen.st_ino = 0; /* It was deleted or unmounted. */
        }
        /* The delay lets a program finish the file first. */
        if (kind != FOLDER_FILE_OWN && kind != FOLDER_FILE_SQLITE &&
            (e->mask & IN_ISDIR) == 0) {
            enqueue(f, e->name, SCAN_MS);
        } else if ((e->mask & IN_ISDIR) != 0 && e->len > 0 &&
                   (e->mask & (IN_CREATE | IN_MOVED_TO)) != 0) {
            folder_claim_subdirectory(f->node->options, e->name);
        }
        at += (ssize_t)(sizeof *e + e->len);
    }
}

/* The reason for which a file was skipped may no longer hold. */
static void examine_skipped(struct folder *f)
{
    unsigned count = folder_queue_count(&f->skipped);

    for (unsigned i = 0; i < count && i < 4 * FILES_AT_ONCE; i++) {
        enqueue(f, folder_queue_rotate(&f->skipped)->name, 0);
    }
}

/* Notes a file that needs a notice or a warning. */
static bool survey_file(void *arg, const char *file)
{
    struct folder *f = arg;
    char path[FOLDER_PATH_BYTES];
    bool excluded;

    if (folder_names_classify(file) != FOLDER_FILE_DATABASE) {
        return true;
    }
    folder_path_of(f, file, path);
    excluded = directory_rules_exclude(&f->node->options->rules, file);
    if (folder_walk_has_socket(path)) {
        if (excluded) {
            snprintf(f->walk.excluded, sizeof f->walk.excluded, "%s", file);
        }
    } else if (!excluded && !local_files_is_mirrored(path) &&
               folder_walk_content(path) == FOLDER_CONTENT_OTHER) {
        other_files_add(&f->walk.others, file);
    }
    return !atomic_load(&f->walk.cancelled);
}

static bool collect_file(void *arg, const char *file)
{
    struct folder *f = arg;

    if (folder_walk_is_directory(file)) {
        folder_claim_subdirectory(f->node->options, file);
        return !atomic_load(&f->walk.cancelled);
    }
    return survey_file(f, file) &&
           (directory_rules_exclude(&f->node->options->rules, file) ||
            !may_be_database(f, file) ||
            buf_append(&f->walk.found, file, strlen(file) + 1) == 0);
}

static void run_walk(uv_work_t *work)
{
    struct folder *f = work->data;
    uint64_t began_us = clock_thread_us();

    f->walk.others = (struct other_files){0};
    f->walk.excluded[0] = '\0';
    folder_walk_below(f->node->options, collect_file, f);
    (void)folder_walk_top(f->node->options, survey_file, f);
    f->walk.cpu_us = clock_thread_us() - began_us;
}

static void walk_done(uv_work_t *work, int status)
{
    struct folder *f = work->data;
    const char *files = (const char *)f->walk.found.data;
    uint64_t now, pause_us;

    (void)status;
    if (!atomic_load(&f->walk.cancelled) && !f->node->stopping) {
        for (size_t at = 0; at < f->walk.found.len;
             at += strlen(files + at) + 1) {
            (void)enqueue_if_new(f, files + at);
        }
        subdirs_upgrade_walked(f, &f->walk.found);
        f->others = f->walk.others;
        memcpy(f->excluded, f->walk.excluded, sizeof f->excluded);
        now = f->node->env.now_us(f->node);
        pause_us = f->walk.cpu_us * WALK_PAUSE_FACTOR;
        f->walk.next_us =
            now + (pause_us > WALK_EVERY_US ? pause_us : WALK_EVERY_US);
    }
    buf_close(&f->walk.found);
    f->walk.running = false;
    if (atomic_load(&f->walk.cancelled)) {
        release(f);
    }
}

static void walk_if_due(struct folder *f)
{
    uint64_t now = f->node->env.now_us(f->node);

    if (!f->walk.running && now >= f->walk.next_us &&
        !node_is_follower(f->node)) {
        buf_init(&f->walk.found, WALK_BYTES_MAX);
        f->walk.running = true;
        work_queue(f->node->loop, &f->walk.work, run_walk, walk_done);
    }
}

/* ---- requests of programs and of the cluster ----------------------------- */

static void on_request(void *arg, const char *file, int reply)
{
    struct folder *f = arg;

    if (f->node->stopping) {
        /* A program that asks for a file waits, and then asks again. */
        folder_news_answer(reply, file[0] == '/' ? "the node is stopping" : "");
    } else if (strncmp(file, RESERVE_PREFIX, strlen(RESERVE_PREFIX)) == 0) {
        folder_reserve_begin(f, file + strlen(RESERVE_PREFIX), reply);
    } else if (file[0] == '/') {
        location_directory_removed(f->node, file + 1);
        folder_news_answer(reply, "");
    } else {
        unsigned busy = f->busy.count;

        folder_lookup_begin(f, file, reply);
        if (f->busy.count > busy) {
            examine_later(f, file, BY_PROGRAM);
        }
    }
}

void folder_file_appeared(struct node *n, const char *path)
{
    const char *file = location_relative(n, path);

    if (file != NULL && folder_names_classify(file) == FOLDER_FILE_DATABASE) {
        enqueue(n->folder, file, SCAN_MS);
    }
}

void folder_path_released(struct node *n)
{
    struct folder *f = n->folder;

    if (f != NULL && folder_queue_count(&f->unhosted) > 0) {
        f->released = true;
        uv_timer_start(&f->scan_timer, on_scan, 0, 0);
    }
}

/* ---- the directory itself ------------------------------------------------ */

static void watch_events(struct folder *f)
{
    if (f->events_fd < 0) {
        f->events_fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
        if (f->events_fd < 0) {
            f->events_fd = f->watch = -errno;
            return;
        }
        uv_poll_init(f->node->loop, &f->events, f->events_fd);
        f->events.data = f;
        uv_poll_start(&f->events, UV_READABLE, on_events);
    }
    f->watch =
        inotify_add_watch(f->events_fd, f->node->options->db_dir, EVENTS);
    f->watch = f->watch < 0 ? -errno : f->watch;
}

/* The node does not create a directory that was missing at its start, because
 * the directory's disk may not be mounted yet. */
static int find_directory(struct folder *f)
{
    const char *dir = f->node->options->db_dir;
    char root[PATH_MAX];
    int rv = 0;

    if (realpath(dir, root) == NULL || stat(root, &f->seen) != 0) {
        rv = -errno;
    } else if (!S_ISDIR(f->seen.st_mode)) {
        rv = -ENOTDIR;
    } else if (mounts_lack(f->node->options, root, f->fault, sizeof f->fault)) {
        return -ENOENT;
    } else {
        memcpy(f->root, root, sizeof root);
        rv = access(root, R_OK | X_OK) == 0 ? 0 : -errno;
    }
    if (rv != 0) {
        snprintf(f->fault, sizeof f->fault, "-db-dir %.1000s: %s. %s", dir,
                 uv_strerror(rv),
                 rv == -EACCES ? "Give the node's user access to it"
                               : "Mount its disk, or create the directory");
    }
    return rv;
}

/* Repeats what a start does before the node runs (node/main.c). */
static int claim_late(struct folder *f)
{
    struct options *o = &f->node->own_options;

    if (!path_lock_directory(o)) {
        snprintf(f->fault, sizeof f->fault, PATH_LOCK_REFUSAL, o->db_dir);
        return -EADDRINUSE;
    }
    folder_claim_read_scope(o);
    (void)folder_claim_directory(o);
    return 0;
}

/* Attaches the databases. After a failure, the directory stays closed. */
static int open_directory(struct folder *f)
{
    struct node *n = f->node;
    int rv = find_directory(f);

    rv = rv != 0 || !n->db_dir_closed ? rv : claim_late(f);
    n->db_dir_closed = false;
    f->opening = true;
    rv = rv != 0 ? rv : move_journal_recover(n, f->fault, sizeof f->fault);
    rv = rv != 0 ? rv : folder_host_recorded(n, f->fault, sizeof f->fault);
    if (rv == 0) {
        watch_events(f);
        scan_tree(f, examine_if_managed);
        scan_tree(f, examine);
        folder_news_open(&f->news);
    }
    f->opening = false;
    n->db_dir_closed = rv != 0;
    return rv;
}

/* The delay lets an operator put another directory there. */
static void recreate_if_due(struct folder *f)
{
    uint64_t now = f->node->env.now_us(f->node);

    if (f->missing_us == 0) {
        f->missing_us = now;
        log_warn("db_dir",
                 "path=%s why=\"the directory is missing. The node creates it "
                 "again in %u s if it can, and restores the databases\"",
                 f->node->options->db_dir, RECREATE_US / 1000000u);
    } else if (now - f->missing_us >= RECREATE_US) {
        folder_claim_recreate(f->node->options, &f->seen);
    }
}

/* The databases have resolved paths, so they must follow a swapped link. */
static void host_again(struct node *n)
{
    for_each_database (db, n) {
        if (database_is_of_directory(db) && !copy_is_leaving(db)) {
            detach_begin(db, REMOVAL_DETACH, NULL);
            (void)folder_queue_add(&n->folder->unhosted,
                                   db->m != NULL ? db->m->name : db->name);
        }
    }
}

static void adopt_directory(struct folder *f, const struct stat *st)
{
    const char *dir = f->node->options->db_dir;
    char root[PATH_MAX];

    if (f->walk.running || realpath(dir, root) == NULL) {
        return; /* The worker reads f->root. */
    }
    log_warn("db_dir",
             "path=%s why=\"another directory is at this path. The node claims "
             "it, saves each file that differs from its database, and restores "
             "the databases\"",
             dir);
    if (strcmp(root, f->root) != 0) {
        host_again(f->node);
        memcpy(f->root, root, sizeof root);
    }
    f->seen = *st;
    f->overflowed = true;
    if (f->watch >= 0) {
        (void)inotify_rm_watch(f->events_fd, f->watch);
    }
    watch_events(f);
}

/* Returns true if there is a directory to manage. */
static bool check_directory(struct folder *f)
{
    struct stat st;
    int rv = probe_stat(f->node->options->db_dir, &st);

    if (rv == ERR_NOT_FOUND) {
        f->seen.st_ino = 0; /* The next directory may reuse the number. */
        recreate_if_due(f);
    } else if (rv == 0 && S_ISDIR(st.st_mode)) {
        f->missing_us = 0;
        (void)folder_claim_directory(f->node->options);
        if (!folder_is_there(f->node)) {
            adopt_directory(f, &st);
        }
    }
    return folder_is_there(f->node);
}

static void on_tick(uv_timer_t *timer)
{
    struct folder *f = timer->data;

    if (f->node->stopping || !node_is_fed(f->node) ||
        (f->node->db_dir_closed && open_directory(f) != 0) ||
        !check_directory(f)) {
        return;
    }
    if (f->watch < 0) {
        f->overflowed = true;
        watch_events(f);
    }
    folder_news_repair(&f->news);
    subdirs_upgrade_tick(f);
    folder_host_waiting(f, 4 * FILES_AT_ONCE);
    if (f->overflowed) {
        f->overflowed = false;
        scan_all(f, enqueue_if_new);
    }
    examine_skipped(f);
    folder_reserve_release(f, NULL);
    walk_if_due(f);
}

/* ---- start and stop ------------------------------------------------------ */

bool folder_is_there(const struct node *n)
{
    struct stat st;

    return n->folder != NULL && !n->db_dir_closed &&
           stat(n->options->db_dir, &st) == 0 &&
           st.st_dev == n->folder->seen.st_dev &&
           st.st_ino == n->folder->seen.st_ino;
}

static struct folder *folder_new(struct node *n)
{
    struct folder *f = must_alloc(sizeof *f);

    f->node = n;
    f->scan_timer.data = f->tick_timer.data = f->walk.work.data = f;
    f->news = (struct folder_news){.loop = n->loop,
                                   .dir = n->options->db_dir,
                                   .request = on_request,
                                   .arg = f};
    list_init(&f->lookups);
    list_init(&f->reserve_requests);
    folder_queue_init(&f->changed);
    folder_queue_init(&f->requests);
    folder_queue_init(&f->skipped);
    folder_queue_init(&f->unhosted);
    uv_timer_init(n->loop, &f->scan_timer);
    uv_timer_init(n->loop, &f->tick_timer);
    memcpy(f->root, n->options->db_dir, sizeof f->root);
    f->events_fd = f->watch = -ENOENT;
    return f;
}

int folder_watch(struct node *n, char *why, size_t size)
{
    struct folder *f;
    int rv;

    if (n->options->db_dir[0] == '\0') {
        return 0;
    }
    f = n->folder = folder_new(n);
    rv = open_directory(f);
    if (rv != 0 && unattached_may_hide_log(n)) {
        snprintf(why, size, "%s", f->fault);
        return rv;
    }
    if (f->news.fd == -EADDRINUSE) { /* Another node listens there. */
        snprintf(why, size, PATH_LOCK_REFUSAL, n->options->db_dir);
        return -EADDRINUSE;
    }
    if (rv != 0) {
        log_error("db_dir", "path=%s why=\"%s\"", n->options->db_dir, f->fault);
    } else if (f->watch < 0) {
        log_warn("db_dir",
                 "path=%s why=\"inotify: %s. The node reads the directory once "
                 "a second instead. Raise fs.inotify.max_user_watches and "
                 "max_user_instances\"",
                 n->options->db_dir, err_str(f->watch));
    }
    uv_timer_start(&f->tick_timer, on_tick, SCAN_MS, TICK_MS);
    return 0;
}

static void on_closed(uv_handle_t *handle)
{
    release(handle->data);
}

/* `data` is set for the handles that were initialised. */
static void close_handle(struct folder *f, uv_handle_t *handle)
{
    if (handle->data != NULL) {
        handle->data = f;
        f->closing++;
        uv_close(handle, on_closed);
    }
}

void folder_close(struct node *n)
{
    struct folder *f = n->folder;

    if (f == NULL) {
        return;
    }
    folder_lookup_close(f);
    folder_reserve_close(f);
    n->folder = NULL;
    atomic_store(&f->walk.cancelled, true);
    f->closing = f->walk.running;
    close_handle(f, (uv_handle_t *)&f->events);
    close_handle(f, (uv_handle_t *)&f->scan_timer);
    close_handle(f, (uv_handle_t *)&f->tick_timer);
    close_handle(f, (uv_handle_t *)&f->news.poll);
    folder_news_close(&f->news);
    subdirs_upgrade_close(&f->upgrade);
    folder_queue_close(&f->changed);
    folder_queue_close(&f->requests);
    folder_queue_close(&f->skipped);
    folder_queue_close(&f->unhosted);
}
