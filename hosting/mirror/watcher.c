/* Keeps one inotify watch for each directory, and merges all events of a path
 * into one *hint*. A hint is normally due 200 ms after its last event, but no
 * later than 600 ms after its first event or the file's first close. If the
 * file is still open for writing when it is examined, the hint remains and is
 * due again within a second. If the kernel's queue overflows, or there are too
 * many hints, `needs_scan` asks the caller to list all files.
 *
 * All processes of a user share one limit of inotify watches, and the node may
 * run as this user. So a mirror process takes at most three quarters of the
 * limit, and returns some of its watches if the user has none left. The caller
 * scans periodically while a directory is not watched. */
#include "hosting/mirror/watcher.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/out_of_memory.h"
#include "base/path.h"
#include "hosting/mirror/filter.h"

/* A file that is rewritten all the time is examined after this long. */
#define BUSY_MS 600
#define BUSY_RETRY_MS 50
#define OPEN_RETRY_MS 1000
/* The kernel reports a close a moment before the file counts as closed, and
 * reports none for a file that got its name from linkat(2). */
#define JUST_NAMED_MS 2000
#define HINTS_MAX 32768u
#define READS_MAX 256
/* Each returned watch queues an event, and a full queue would cause a scan. */
#define RETURNED_MAX 4096u

#define NAME_EVENTS (IN_CREATE | IN_DELETE | IN_MOVE)
#define EVENTS                                                             \
    (NAME_EVENTS | IN_MODIFY | IN_CLOSE_WRITE | IN_ATTRIB | IN_MOVE_SELF | \
     IN_DELETE_SELF)

struct watch {
    struct hash_link by_id; /* The hash is the watch descriptor. */
    struct hash_link by_inode, by_path;
    struct list link;
    int id;
    ino_t inode;
    char path[];
};

/* These count the watches of all directories that the process mirrors. */
static struct {
    unsigned long held, allowed;
} budget;

void watcher_init(struct watcher *w, const struct directory_rules *rules)
{
    *w = (struct watcher){.fd = -1, .rules = rules, .needs_scan = true};
    list_init(&w->watches);
    list_init(&w->hints);
    heat_init(&w->heat);
}

void watcher_close(struct watcher *w)
{
    for (struct list *l; (l = list_pop(&w->watches)) != NULL;) {
        free(LIST_ENTRY(l, struct watch, link));
        budget.held--;
    }
    for (struct list *l; (l = list_pop(&w->hints)) != NULL;) {
        free(LIST_ENTRY(l, struct hint, link));
    }
    hash_table_close(&w->watches_by_id);
    hash_table_close(&w->watches_by_inode);
    hash_table_close(&w->watches_by_path);
    hash_table_close(&w->hints_by_path);
    hash_table_close(&w->hints_by_identity);
    heat_close(&w->heat);
    close_if_open(w->fd);
    watcher_init(w, w->rules);
}

/* ---- directories --------------------------------------------------------- */

static struct watch *find_watch(const struct watcher *w, int id)
{
    struct hash_link *l = hash_table_first(&w->watches_by_id, (uint32_t)id);

    return l != NULL ? LIST_ENTRY(l, struct watch, by_id) : NULL;
}

static void forget_watch(struct watcher *w, int id)
{
    struct watch *watch = find_watch(w, id);

    if (watch != NULL) {
        hash_table_remove(&w->watches_by_id, &watch->by_id);
        hash_table_remove(&w->watches_by_inode, &watch->by_inode);
        hash_table_remove(&w->watches_by_path, &watch->by_path);
        list_remove(&watch->link);
        free(watch);
        budget.held--;
    }
}

static void remove_watch(struct watcher *w, int id)
{
    (void)inotify_rm_watch(w->fd, id);
    forget_watch(w, id);
}

/* A watch follows its directory, but reports under the former path. A write
 * there would make a closed file of the path's next directory look open. If the
 * directory is still in the tree, the scan of its new path watches it again. */
static void remove_former_watch(struct watcher *w, const char *path)
{
    for_each_hashed (l, &w->watches_by_path, hash_text(path)) {
        const struct watch *watch = LIST_ENTRY(l, struct watch, by_path);

        if (strcmp(watch->path, path) == 0) {
            remove_watch(w, watch->id);
            return;
        }
    }
}

/* Returns ULONG_MAX if the file cannot be read. */
static unsigned long read_limit(const char *path)
{
    char text[32];

    return file_read_text(path, text, sizeof text) > 0 ? strtoul(text, NULL, 10)
                                                       : ULONG_MAX;
}

void watcher_begin_scan(struct watcher *w)
{
    unsigned long host = read_limit("/proc/sys/fs/inotify/max_user_watches");
    unsigned long own = read_limit("/proc/sys/user/max_inotify_watches");

    budget.allowed = (own < host ? own : host) / 4 * 3;
    w->needs_scan = false;
    w->error = 0;
}

/* Returns the newer half, and takes no further watch until the next scan. */
static void return_watches(struct watcher *w)
{
    size_t count = w->watches_by_id.count / 2;

    for (size_t i = 0; i < count && i < RETURNED_MAX; i++) {
        remove_watch(w, LIST_ENTRY(w->watches.prev, struct watch, link)->id);
    }
    budget.allowed = budget.held;
}

static bool is_watched(const struct watcher *w, ino_t inode)
{
    for_each_hashed (l, &w->watches_by_inode, (uint32_t)inode) {
        if (LIST_ENTRY(l, struct watch, by_inode)->inode == inode) {
            return true;
        }
    }
    return false;
}

/* Returns the watch descriptor, or -errno. */
static int add_watch(struct watcher *w, int fd, ino_t inode)
{
    int id;

    if (budget.held >= budget.allowed && !is_watched(w, inode)) {
        return -ENOSPC;
    }
    if (w->fd < 0 && (w->fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC)) < 0) {
        return -errno;
    }
    id = inotify_add_watch(w->fd, path_of_fd(fd).text, EVENTS | IN_EXCL_UNLINK);
    id = id < 0 ? -errno : id;
    if (id == -ENOSPC) {
        return_watches(w);
    }
    return id;
}

void watcher_add_directory(struct watcher *w, int fd, const char *path)
{
    struct watch *watch;
    struct stat st = {.st_ino = 0};
    int id = fstat(fd, &st) == 0 ? add_watch(w, fd, st.st_ino) : -errno;

    if (id < 0) {
        w->error = -id;
        return;
    }
    forget_watch(w, id);
    remove_former_watch(w, path);
    watch = must_alloc(sizeof *watch + strlen(path) + 1);
    watch->id = id;
    watch->inode = st.st_ino;
    memcpy(watch->path, path, strlen(path) + 1);
    hash_table_put(&w->watches_by_id, &watch->by_id, (uint32_t)id);
    hash_table_put(&w->watches_by_inode, &watch->by_inode, (uint32_t)st.st_ino);
    hash_table_put(&w->watches_by_path, &watch->by_path, hash_text(path));
    list_push(&w->watches, &watch->link);
    budget.held++;
}

/* ---- hints --------------------------------------------------------------- */

struct hint *watcher_find(const struct watcher *w, const char *path)
{
    for_each_hashed (l, &w->hints_by_path, hash_text(path)) {
        struct hint *h = LIST_ENTRY(l, struct hint, by_path);

        if (strcmp(h->path, path) == 0) {
            return h;
        }
    }
    return NULL;
}

void watcher_note_identity(struct watcher *w, const char *path,
                           int64_t identity)
{
    struct hint *h = watcher_find(w, path);

    if (h == NULL || h->identity == identity) {
        return;
    }
    h->identity = identity;
    h->growth.pending = false; /* That was found for another file. */
    if (identity != 0) {
        hash_table_put(&w->hints_by_identity, &h->by_identity,
                       hash_bytes(&identity, sizeof identity));
    }
}

bool watcher_has_identity(const struct watcher *w, int64_t identity)
{
    for_each_hashed (l, &w->hints_by_identity,
                     hash_bytes(&identity, sizeof identity)) {
        if (LIST_ENTRY(l, struct hint, by_identity)->identity == identity) {
            return true;
        }
    }
    return false;
}

static void note(struct watcher *w, const char *path, uint32_t mask,
                 int64_t now_ms)
{
    struct hint *h = watcher_find(w, path);

    if ((mask & NAME_EVENTS) != 0) {
        heat_forget(&w->heat, path, (mask & IN_ISDIR) != 0);
    } else if ((mask & IN_CLOSE_WRITE) != 0) {
        heat_note_close(&w->heat, path, now_ms);
    }
    w->has_renames |= (mask & IN_MOVE) != 0;
    if (h == NULL && w->hints_by_path.count >= HINTS_MAX) {
        w->needs_scan = true;
        return;
    }
    if (h == NULL) {
        h = must_alloc(sizeof *h + strlen(path) + 1);
        memcpy(h->path, path, strlen(path) + 1);
        h->since_ms = now_ms;
        h->latest_ms = now_ms + BUSY_MS;
        hash_table_put(&w->hints_by_path, &h->by_path, hash_text(path));
        list_push(&w->hints, &h->link);
    }
    if ((mask & (NAME_EVENTS | IN_CLOSE_WRITE)) != 0) {
        h->named_ms = now_ms;
    }
    h->reported |= mask != 0;
    h->created |= (mask & (IN_CREATE | IN_MOVED_TO)) != 0;
    h->deep |= (mask & IN_ISDIR) != 0 && (mask & NAME_EVENTS) != 0;
    h->writing |= (mask & IN_MODIFY) != 0;
    h->moved =
        (mask & IN_MOVED_TO) != 0 || (h->moved && (mask & IN_MODIFY) == 0);
    if ((mask & (IN_CLOSE_WRITE | IN_DELETE | IN_MOVE)) != 0) {
        if (!h->closed && !h->busy) {
            h->latest_ms = now_ms + BUSY_MS;
        }
        h->writing = false;
        h->closed = true;
    }
    h->due_ms = now_ms + WATCHER_SETTLE_MS;
    if (h->created && (h->closed || h->deep)) {
        h->latest_ms = now_ms;
    }
}

void watcher_add_hint(struct watcher *w, const char *path, int64_t now_ms)
{
    note(w, path, 0, now_ms);
}

static void on_event(struct watcher *w, const struct inotify_event *e,
                     int64_t now_ms)
{
    const struct watch *watch = find_watch(w, e->wd);
    char path[MIRROR_PATH_BYTES];

    if ((e->mask & IN_Q_OVERFLOW) != 0) {
        w->needs_scan = true;
    } else if ((e->mask & IN_IGNORED) != 0) {
        forget_watch(w, e->wd);
    } else if (watch != NULL && e->len == 0 && watch->path[0] == '\0') {
        note(w, MIRROR_TOP, 0, now_ms);
    } else if (watch != NULL && e->len > 0) {
        snprintf(path, sizeof path, "%s%s%s", watch->path,
                 watch->path[0] != '\0' ? "/" : "", e->name);
        if (!mirror_skips_path(w->rules, path)) {
            note(w, path, e->mask, now_ms);
        }
    }
}

bool watcher_read(struct watcher *w, int64_t now_ms)
{
    _Alignas(struct inotify_event) char bytes[65536];
    uint32_t masks = 0;
    ssize_t len;

    for (int i = 0; i < READS_MAX && w->fd >= 0 &&
                    (len = read(w->fd, bytes, sizeof bytes)) > 0;
         i++) {
        for (const char *at = bytes; at < bytes + len;) {
            const struct inotify_event *e = (const void *)at;

            on_event(w, e, now_ms);
            masks |= e->mask;
            at += sizeof *e + e->len;
        }
    }
    return (masks & (NAME_EVENTS | IN_CLOSE_WRITE)) != 0;
}

static bool is_selected(const struct watcher *w, const struct hint *h,
                        int64_t now_ms, enum watcher_selection selection)
{
    bool may_be_closed =
        h->closed || h->listed ||
        (!h->writing && (!h->open || now_ms < h->named_ms + JUST_NAMED_MS));

    return selection == WATCHER_ALL || now_ms >= h->due_ms ||
           now_ms >= h->latest_ms || (h->owed && !h->open) ||
           (selection == WATCHER_AWAITED && may_be_closed &&
            !heat_is_exempt(&w->heat, h->path));
}

bool watcher_has_selected(const struct watcher *w, int64_t now_ms,
                          enum watcher_selection selection)
{
    for_each_hint (h, w) {
        if (is_selected(w, h, now_ms, selection)) {
            return true;
        }
    }
    return w->needs_scan;
}

void watcher_deliver(struct watcher *w, int64_t now_ms,
                     enum watcher_selection selection,
                     watcher_examine_cb *examine, void *arg)
{
    for (struct list *l = w->hints.next, *next; l != &w->hints; l = next) {
        struct hint *h = LIST_ENTRY(l, struct hint, link);
        bool finished;

        next = l->next;
        if (!is_selected(w, h, now_ms, selection)) {
            continue;
        }
        finished = examine(arg, h);
        next = l->next; /* It may have added a hint. */
        if (finished) {
            hash_table_remove(&w->hints_by_path, &h->by_path);
            hash_table_remove(&w->hints_by_identity, &h->by_identity);
            list_remove(l);
            free(h);
        } else {
            h->busy = h->closed;
            h->closed = h->moved = h->listed = false;
            h->due_ms = now_ms + (h->busy ? BUSY_RETRY_MS : OPEN_RETRY_MS);
            h->latest_ms = h->due_ms;
            h->open = true;
        }
    }
}

const struct hint *watcher_oldest_open(const struct watcher *w)
{
    const struct hint *oldest = NULL;

    /* Any other hint ends within a second, so the open files come first. */
    for (const struct list *l = w->hints.next; l != &w->hints; l = l->next) {
        const struct hint *h = LIST_ENTRY(l, struct hint, link);

        if (!h->open) {
            break;
        }
        if (!h->resting && (oldest == NULL || h->since_ms < oldest->since_ms)) {
            oldest = h;
        }
    }
    return oldest;
}
