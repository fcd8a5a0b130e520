/* Collects the paths that inotify reports, until they have settled.
 *
 * A path is only a hint to examine the file, so outdated paths are harmless.
 * The delay hides temporary files. It also gives a wrapper script time to exit
 * after its program has crashed, and the kernel has closed unfinished files. */
#ifndef HOSTING_MIRROR_WATCHER_H
#define HOSTING_MIRROR_WATCHER_H

#include "base/hash_table.h"
#include "base/list.h"
#include "vfs/shared/directory_rules.h"

#define WATCHER_SETTLE_MS 200

struct hint {
    struct hash_link by_path;
    struct list link;
    int64_t since_ms, due_ms;
    int64_t latest_ms; /* Further events do not delay it beyond this. */
    bool reported;     /* inotify has reported this path. */
    bool deep;         /* A directory has appeared or vanished at the path. */
    bool writing;      /* The file has not been closed since its last write. */
    bool closed;       /* It has been closed since it was last examined. */
    bool open;         /* It was open for writing when it was last examined. */
    bool busy;         /* By then, it had been closed and opened again. */
    /* scan.c sets these while the file is open. It has had this signature since
     * `changed_ms`, and is `resting` once that version is queued or stored. */
    int64_t signature, changed_ms;
    bool resting;
    char path[];
};

struct watcher {
    int fd; /* It is -1 if inotify is not available. */
    const struct directory_rules *rules;
    struct hash_table watches_by_id, watches_by_inode, hints_by_path;
    struct list watches, hints;
    /* Changes may have been missed. The caller must then scan. */
    bool needs_scan;
    /* A directory cannot be watched, for this errno. */
    int error;
};

void watcher_init(struct watcher *w, const struct directory_rules *rules);
void watcher_close(struct watcher *w);

/* Call this before a scan of all directories. Clears `needs_scan` and `error`.
 */
void watcher_begin_scan(struct watcher *w);

/* Watches the open directory `fd`, or records its new path. */
void watcher_add_directory(struct watcher *w, int fd, const char *path);

/* Reads the events that have arrived, without waiting. */
void watcher_read(struct watcher *w, int64_t now_ms);

void watcher_add_hint(struct watcher *w, const char *path, int64_t now_ms);
struct hint *watcher_find(const struct watcher *w, const char *path);

/* Calls `examine` for the hints that are due, or for `all`. A hint remains if
 * `examine` returns false, because the file is open for writing. */
typedef bool watcher_examine_cb(void *arg, struct hint *hint);
void watcher_deliver(struct watcher *w, int64_t now_ms, bool all,
                     watcher_examine_cb *examine, void *arg);

/* Returns the open file that has waited longest and is not resting, or NULL. */
const struct hint *watcher_oldest_open(const struct watcher *w);

#endif
