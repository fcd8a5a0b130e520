/* Collects the paths that inotify reports, until they have settled.
 *
 * A path is only a hint to examine the file, so outdated paths are harmless.
 * A new file is due as soon as it is closed or renamed. A file that is
 * rewritten in place settles first, which gives a wrapper script time to exit
 * after its program has crashed, and the kernel has closed unfinished files.
 *
 * A hint is *awaited* if it may stand for a closed file that is not exempt
 * (heat.h). */
#ifndef HOSTING_MIRROR_WATCHER_H
#define HOSTING_MIRROR_WATCHER_H

#include "base/hash_table.h"
#include "base/list.h"
#include "hosting/mirror/heat.h"
#include "vfs/shared/directory_rules.h"

#define WATCHER_SETTLE_MS 200

struct hint {
    struct hash_link by_path, by_identity;
    struct list link;
    int64_t identity; /* The last examination has found this file; or 0. */
    int64_t since_ms, due_ms;
    int64_t latest_ms; /* Further events do not delay it beyond this. */
    int64_t named_ms;  /* The file was last created, closed or renamed then. */
    bool created;      /* The path is new, so it need not settle. */
    bool moved;        /* The file has got this name, and no write since. */
    bool reported;     /* inotify has reported this path. */
    bool deep;         /* A directory has appeared or vanished at the path. */
    bool writing;      /* The file has not been closed since its last write. */
    bool closed;       /* It has been closed since it was last examined. */
    bool open;         /* It was open for writing when it was last examined. */
    bool busy;         /* By then, it had been closed and opened again. */
    /* A listing has found the path since it was last examined. If a parent has
     * moved, the earlier events concern another file. */
    bool listed;
    /* scan.c sets these while the file is open. It has had this signature since
     * `changed_ms`, and is `resting` once that version is queued or stored. */
    int64_t signature, changed_ms;
    bool resting;
    bool published; /* That version was renamed into place, so it is awaited. */
    /* A deletion or a replacement in the file's directory waits until the
     * mirror has the bytes that were appended before it. */
    bool owed;
    struct growth {       /* growth.c owns these fields. */
        int64_t due_ms;   /* The next check is due then. */
        bool pending;     /* The file continues its entry with new bytes. */
        bool partial;     /* The mirror has never had the whole file. */
        bool withdrawn;   /* It has deleted that part again. */
        size_t cursor;    /* This piece is compared next. */
        size_t unchecked; /* So many are left since the file last grew. */
    } growth;
    char path[];
};

struct watcher {
    int fd; /* It is -1 if inotify is not available. */
    const struct directory_rules *rules;
    struct hash_table watches_by_id, watches_by_inode, watches_by_path;
    struct hash_table hints_by_path, hints_by_identity;
    struct list watches, hints;
    /* Changes may have been missed. The caller must then scan. */
    bool needs_scan;
    /* A directory cannot be watched, for this errno. */
    int error;
    /* A rename has been reported since the caller cleared this. */
    bool has_renames;
    struct heat heat;
};

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define for_each_hint(h, w)                                               \
    for (struct hint *h = LIST_ENTRY((w)->hints.next, struct hint, link); \
         &h->link != &(w)->hints;                                         \
         h = LIST_ENTRY(h->link.next, struct hint, link))
/* NOLINTEND(bugprone-macro-parentheses) */

enum watcher_selection {
    WATCHER_DUE,
    WATCHER_AWAITED, /* This includes the due hints. */
    WATCHER_ALL
};

void watcher_init(struct watcher *w, const struct directory_rules *rules);
void watcher_close(struct watcher *w);

/* Call this before a scan of all directories. Clears `needs_scan` and `error`.
 */
void watcher_begin_scan(struct watcher *w);

/* Watches the open directory `fd`, or records its new path. An earlier
 * directory of that path is no longer watched. */
void watcher_add_directory(struct watcher *w, int fd, const char *path);

/* Reads the events that have arrived, without waiting. Returns true if a file
 * was created, closed, renamed or deleted. */
bool watcher_read(struct watcher *w, int64_t now_ms);

void watcher_add_hint(struct watcher *w, const char *path, int64_t now_ms);
struct hint *watcher_find(const struct watcher *w, const char *path);

/* Records which file is at the path, if that has a hint. */
void watcher_note_identity(struct watcher *w, const char *path,
                           int64_t identity);
bool watcher_has_identity(const struct watcher *w, int64_t identity);

bool watcher_has_selected(const struct watcher *w, int64_t now_ms,
                          enum watcher_selection selection);

/* Calls `examine` for the selected hints. A hint remains if
 * `examine` returns false, because the file is open for writing. */
typedef bool watcher_examine_cb(void *arg, struct hint *hint);
void watcher_deliver(struct watcher *w, int64_t now_ms,
                     enum watcher_selection selection,
                     watcher_examine_cb *examine, void *arg);

/* Returns the open file that has waited longest and is not resting, or NULL. */
const struct hint *watcher_oldest_open(const struct watcher *w);

#endif
