/* Finds the local files that differ from the index, and queues or undoes each
 * difference. Standbys watch their directory too, so a takeover needs no scan.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "mirror/filter.h"
#include "mirror/state.h"

/* The kernel sets PF_EXITING before it closes the files of a process. */
#define PROCESS_EXITING 4u
#define STAT_FLAGS_FIELD 7 /* This counts from the name in /proc/PID/stat. */
/* A program may live on without its main thread, or be hidden in /proc. */
#define EXIT_NEWS_MS 5000

struct scan {
    struct mirror *m;
    enum scan_policy policy;
    bool all;
};

/* One path, as the tree and the index have it. */
struct finding {
    struct tree_file file;
    bool indexed;
    struct index_row row;
};

static void scan_path(void *arg, const char *path);

static void find(struct mirror *m, const char *path, struct finding *f)
{
    tree_stat(&m->tree, path, &f->file);
    f->indexed = index_get(&m->index, path, &f->row);
}

/* A file that changes again keeps its place in the queue. */
static void record(struct mirror *m, const struct finding *f,
                   enum index_state state, int error)
{
    bool waited = f->indexed && state != INDEX_DELETED &&
                  f->row.state != INDEX_STORED && f->row.state != INDEX_REFUSED;
    struct index_row row = {.state = state,
                            .signature = f->file.signature,
                            .since_ms = waited ? f->row.since_ms : m->now_ms,
                            .error = error};

    snprintf(row.path, sizeof row.path, "%s", f->file.path);
    index_put(&m->index, &row);
}

/* After a crash, the source keeps the files that it had seen closed. It forgets
 * its deletions, because each may be one half of a rename. */
static bool is_settled(const struct scan *s, const struct finding *f)
{
    if (!f->indexed) {
        return f->file.error == ENOENT;
    }
    if (f->row.signature != f->file.signature) {
        return false;
    }
    switch (f->row.state) {
    case INDEX_STORED:
        return true;
    case INDEX_SMALL:
    case INDEX_LARGE:
        return s->m->index.position.is_source;
    case INDEX_DELETED:
        return s->policy != SCAN_REVERT;
    case INDEX_REFUSED:
        return f->file.error == 0 && !S_ISDIR(f->file.st.st_mode);
    default:
        return false;
    }
}

static bool reverts(const struct scan *s, const struct finding *f)
{
    return s->policy == SCAN_REVERT ||
           (s->policy == SCAN_RESUME && f->indexed &&
            f->row.signature == SIGNATURE_UNSYNCED);
}

static void resolve(const struct scan *s, const struct finding *f)
{
    if (reverts(s, f)) {
        download_path(s->m, f->file.path);
    } else if (f->file.error == ENOENT) {
        record(s->m, f, INDEX_DELETED, 0);
    } else {
        bool large = S_ISREG(f->file.st.st_mode) &&
                     f->file.st.st_size > MIRROR_CHUNK_BYTES;

        record(s->m, f, large ? INDEX_LARGE : INDEX_SMALL, 0);
    }
}

/* Returns the errno for which the file cannot be mirrored, or 0. */
static int refusal(const struct tree_file *f)
{
    if (f->error != 0) {
        return f->error == ENOENT ? 0 : f->error;
    }
    if (strlen(f->path) > MIRROR_PATH_MAX) {
        return ENAMETOOLONG;
    }
    return f->st.st_size > MIRROR_FILE_MAX ? EFBIG : 0;
}

static bool has_just_changed(const struct stat *st)
{
    struct timespec now;
    int64_t age_ms;

    clock_gettime(CLOCK_REALTIME, &now);
    age_ms = (now.tv_sec - st->st_ctim.tv_sec) * 1000 +
             (now.tv_nsec - st->st_ctim.tv_nsec) / 1000000;
    return age_ms >= 0 && age_ms < WATCHER_SETTLE_MS;
}

static bool is_alive(int32_t pid)
{
    char text[256];
    const char *at = NULL;
    FILE *file;

    snprintf(text, sizeof text, "/proc/%d/stat", (int)pid);
    file = fopen(text, "re");
    if (file != NULL) {
        text[fread(text, 1, sizeof text - 1, file)] = '\0';
        at = strrchr(text, ')');
        fclose(file);
    }
    for (int i = 0; at != NULL && i < STAT_FLAGS_FIELD; i++) {
        at = strchr(at + 1, ' ');
    }
    return at != NULL && (strtoul(at, NULL, 10) & PROCESS_EXITING) == 0;
}

bool scan_may_have_crashed(struct mirror *m)
{
    int32_t pid = m->request.program;

    if (m->request.phase != MIRROR_RUNNING || pid == 0 || is_alive(pid)) {
        return false;
    }
    if (m->dying.pid != pid) {
        m->dying.pid = pid;
        m->dying.since_ms = m->now_ms;
    }
    return m->now_ms - m->dying.since_ms < EXIT_NEWS_MS;
}

/* Only the owner of a file can probe it. For other files, the events decide. */
static bool is_unfinished(const struct scan *s, const struct finding *f,
                          const struct hint *hint)
{
    int fd, error;

    if (!S_ISREG(f->file.st.st_mode) || (s->all && reverts(s, f))) {
        return false;
    }
    if (hint == NULL && !s->all &&
        (has_just_changed(&f->file.st) ||
         watcher_find(&s->m->watcher, f->file.path) != NULL)) {
        return true;
    }
    fd = tree_open_file(&s->m->tree, f->file.path);
    if (fd < 0) {
        return false;
    }
    error = tree_probe_writers(fd);
    close(fd);
    return error == EAGAIN || scan_may_have_crashed(s->m) ||
           (error != 0 && !s->all && hint != NULL && hint->writing);
}

/* The watch comes before the listing, so that no new file is missed. */
static void scan_directory(struct scan *s, int fd, const char *path)
{
    watcher_add_directory(&s->m->watcher, fd, path);
    tree_list(&s->m->tree, fd, path, scan_path, s);
}

static void examine_directory(struct scan *s, const struct finding *f,
                              bool deep)
{
    int fd = tree_open_directory(&s->m->tree, f->file.path);

    if (fd < 0) {
        if (fd != -ENOENT) {
            record(s->m, f, INDEX_REFUSED, -fd);
        }
        return;
    }
    if (!is_settled(s, f)) {
        resolve(s, f);
    }
    if (deep || (f->indexed && f->row.state == INDEX_REFUSED)) {
        scan_directory(s, fd, f->file.path);
    } else {
        close(fd);
    }
}

/* Returns false if the file is still being written. Two quick writes can leave
 * the same timestamps, so a small file that was closed is always read again. */
static bool examine(struct scan *s, const char *path, const struct hint *hint)
{
    struct mirror *m = s->m;
    struct finding f;
    bool rewritten;

    mirror_note_progress(m);
    find(m, path, &f);
    rewritten = s->policy == SCAN_RECORD && hint != NULL && hint->closed &&
                f.file.error == 0 && f.file.st.st_size <= MIRROR_CHUNK_BYTES;
    if (!S_ISDIR(f.file.st.st_mode) && !rewritten && is_settled(s, &f)) {
        return true;
    }
    if (mirror_skips_file(&m->tree, &f.file)) {
        f.file.error = ENOENT; /* An empty file may have become a database. */
        if (f.indexed) {
            resolve(s, &f);
        }
    } else if (refusal(&f.file) != 0) {
        record(m, &f, INDEX_REFUSED, refusal(&f.file));
    } else if (S_ISDIR(f.file.st.st_mode)) {
        examine_directory(s, &f, hint == NULL || hint->deep);
    } else if (is_unfinished(s, &f, hint)) {
        return false;
    } else {
        resolve(s, &f);
    }
    return true;
}

static void scan_path(void *arg, const char *path)
{
    struct scan *s = arg;

    if (!mirror_skips_path(&s->m->options->rules, path) &&
        !examine(s, path, NULL)) {
        watcher_add_hint(&s->m->watcher, path, s->m->now_ms);
    }
}

static void scan_missing(struct scan *s, const char *top)
{
    struct index_row row = {.path = ""};
    struct tree_file f;

    while (index_next_below(&s->m->index, top, &row)) {
        mirror_note_progress(s->m);
        if (!tree_stat(&s->m->tree, row.path, &f) && f.error == ENOENT) {
            scan_path(s, row.path);
        }
    }
}

static bool on_hint(void *arg, const struct hint *hint)
{
    bool finished = examine(arg, hint->path, hint);

    if (hint->deep) {
        scan_missing(arg, hint->path);
    }
    return finished;
}

void scan_changes(struct mirror *m, enum scan_policy policy, bool all)
{
    struct scan s = {m, policy, all};
    struct watcher *w = &m->watcher;

    watcher_read(w, m->now_ms);
    if (w->needs_scan) {
        int fd = tree_open_directory(&m->tree, "");

        if (fd < 0) {
            tree_fail(&m->tree, "list", "", -fd);
            return;
        }
        watcher_begin_scan(w);
        scan_directory(&s, fd, "");
        scan_missing(&s, "");
    }
    watcher_deliver(w, m->now_ms, all, on_hint, &s);
}
