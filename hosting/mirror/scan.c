/* Finds the local files that differ from the index (index.h). SCAN_RECORD
 * queues each difference for the mirror, and SCAN_REVERT undoes it. Standbys
 * watch their directory too, so a takeover needs no full scan.
 *
 * A scan examines the *hints*, which are the paths that inotify has reported
 * (watcher.h). It lists the whole tree if events may have been missed. For each
 * path:
 *
 * 1. A file that matches its row in the index is normally left alone.
 * 2. A file that filter.h skips is removed from the mirror, if it was there.
 * 3. A file that cannot be mirrored, such as an SQLite database in use, is
 *    recorded as *refused*.
 * 4. A file that is open for writing keeps its hint. It is queued when it is
 *    closed, or has *rested*: not changed for 5 s, and longer if it is large.
 * 5. Any other difference is queued or undone.
 *
 * The kernel also closes the files of a program that crashes. While the program
 * may have crashed, a closed file therefore still counts as unfinished.
 *
 * inotify misses a write through a hard link elsewhere, so a stop lists the
 * whole tree. A switchover cannot wait for that, and begins a *sweep* of the
 * index instead. Its first batch is stored before the role moves, together with
 * the files that are known to have several names. The host examines the rest as
 * a standby, and so saves and reports any file that differs. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/path.h"
#include "base/process_facts.h"
#include "base/sidecar.h"
#include "hosting/mirror/filter.h"
#include "hosting/mirror/state.h"

/* The kernel sets PF_EXITING before it closes the files of a process. */
#define PROCESS_EXITING 4u
/* A program may live on without its main thread, or be hidden in /proc. */
#define EXIT_NEWS_MS 5000
/* A file that stays open is stored when it has not changed for this long. A
 * large one must rest longer, so that it is not read all the time. */
#define REST_MS 5000
#define REST_BYTES_PER_MS 10000
#define ROUNDS_MAX 4
#define SWEEP_FIRST_FILES 5000
#define SWEEP_FILES 1000

struct scan {
    struct mirror *m;
    enum scan_policy policy;
    bool all;
    int64_t linked; /* The other names of this signature have hints. */
    /* See directory_bit(). A file there was deleted or replaced. */
    uint64_t directories;
    bool has_listed; /* A listing has left a file to an earlier hint. */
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
                            .digest = f->indexed ? f->row.digest : 0,
                            .since_ms = waited ? f->row.since_ms : m->now_ms,
                            .error = error};

    index_row_describe(&row, &f->file);
    index_put(&m->index, &row);
}

static bool is_refused(const struct finding *f)
{
    return f->indexed && f->row.state == INDEX_REFUSED;
}

static bool was_busy_database(const struct finding *f)
{
    return is_refused(f) && f->row.error == EBUSY &&
           S_ISREG(f->file.st.st_mode);
}

/* After a crash, the source keeps the files that it had seen closed. It forgets
 * its deletions, because each may be one half of a rename, and for the same
 * reason the files that have replaced a moved one. */
static bool is_settled(const struct scan *s, const struct finding *f)
{
    const struct index_position *p = &s->m->index.position;

    if (!f->indexed) {
        return f->file.error == ENOENT;
    }
    if (was_busy_database(f)) {
        return s->policy == SCAN_REVERT;
    }
    if (f->row.signature != f->file.signature) {
        return false;
    }
    switch (f->row.state) {
    case INDEX_STORED:
        return true;
    case INDEX_SMALL:
    case INDEX_LARGE:
        return p->is_source &&
               (s->policy == SCAN_RECORD || p->exited ||
                !moves_hold(s->m, f->file.path, S_ISDIR(f->file.st.st_mode)));
    case INDEX_DELETED:
    case INDEX_HELD:
        return s->policy == SCAN_RECORD || (p->is_source && p->exited);
    case INDEX_REFUSED:
        return f->file.error == 0 && !S_ISDIR(f->file.st.st_mode);
    default:
        return false;
    }
}

static uint64_t directory_bit(const char *path)
{
    size_t len = (size_t)path_prefix_length(path);

    return UINT64_C(1) << hash_bytes(path, len) % 64;
}

static void resolve(struct scan *s, const struct finding *f)
{
    if (f->indexed && f->row.digest != 0) {
        s->directories |= directory_bit(f->file.path);
    }
    if (s->policy == SCAN_REVERT) {
        download_path(s->m, f->file.path);
    } else if (f->file.error == ENOENT) {
        record(s->m, f, INDEX_DELETED, 0);
    } else {
        record(s->m, f, index_queue_of(&f->file), 0);
    }
}

/* The file stays in place. If the mirror may have an earlier version, the
 * refusal passes through a queue, so that the other hosts learn of it. */
static void refuse(const struct scan *s, const struct finding *f, int error)
{
    struct mirror *m = s->m;
    bool is_new = f->file.error == 0 && !is_refused(f);

    if (s->policy == SCAN_RECORD) {
        record(m, f, is_new && f->indexed ? INDEX_SMALL : INDEX_REFUSED, error);
    } else if (is_new && (!m->index.position.is_source || error == ENXIO) &&
               files_db_mode(&m->db, f->file.path) != 0) {
        download_path(m, f->file.path);
    } else {
        record(m, f, INDEX_REFUSED, error);
    }
}

/* inotify reports a change only under the name that the program has used. */
static void hint_other_names(struct scan *s, int64_t identity, const char *path)
{
    struct index_row row = {.identity = identity};

    while (identity != 0 && index_next_link(&s->m->index, &row)) {
        if (strcmp(row.path, path) != 0) {
            watcher_add_hint(&s->m->watcher, row.path, s->m->now_ms);
        }
    }
}

static void hint_links(struct scan *s, const struct finding *f)
{
    const struct stat *st = &f->file.st;

    if (f->indexed && f->row.identity != f->file.identity) {
        hint_other_names(s, f->row.identity, f->file.path);
    }
    if (!S_ISDIR(st->st_mode) && st->st_nlink > 1 &&
        f->file.signature != s->linked) {
        s->linked = f->file.signature;
        hint_other_names(s, f->file.identity, f->file.path);
    }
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
    struct process_stat p;

    return process_stat_get(pid, &p) && (p.flags & PROCESS_EXITING) == 0;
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
    /* If a commit is waiting, some process of the program has survived. */
    if (tickets_need_scan(m) &&
        m->now_ms - m->dying.since_ms >= WATCHER_SETTLE_MS) {
        m->dying.since_ms = m->now_ms - EXIT_NEWS_MS;
    }
    return m->now_ms - m->dying.since_ms < EXIT_NEWS_MS;
}

/* Only the owner of a file can probe it. For other files, the events decide. */
static bool is_unfinished(const struct scan *s, const struct finding *f,
                          struct hint *hint)
{
    int fd, error;

    if (!S_ISREG(f->file.st.st_mode) || (s->all && s->policy == SCAN_REVERT)) {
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
    if (error != EAGAIN && scan_may_have_crashed(s->m)) {
        if (hint != NULL) {
            hint->named_ms = s->m->now_ms; /* It remains awaited. */
        }
        return true;
    }
    return error == EAGAIN ||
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

/* Programs never close some files, such as a search index. A version that has
 * rested is what one host would have after a crash, so it is queued. So is a
 * file that was renamed into place while it was open, as Django does with a
 * large upload. In a new directory, no event shows such a rename. */
static void await_rest(struct scan *s, const struct finding *f,
                       struct hint *hint)
{
    int64_t now_ms = s->m->now_ms;

    if ((hint->moved || (!hint->reported && !hint->open && !f->indexed)) &&
        !scan_may_have_crashed(s->m)) {
        hint->signature = f->file.signature;
        hint->changed_ms = now_ms;
        hint->resting = hint->published = true;
        resolve(s, f);
    } else if (hint->signature != f->file.signature) {
        hint->signature = f->file.signature;
        hint->changed_ms = now_ms;
        hint->since_ms = hint->resting ? now_ms : hint->since_ms;
        hint->resting = hint->published = false;
    } else if (!hint->growth.pending &&
               now_ms - hint->changed_ms >=
                   REST_MS + f->file.st.st_size / REST_BYTES_PER_MS) {
        hint->resting = true;
        resolve(s, f);
    }
}

/* A SQLite database that stays in use is refused, so that a crash does not
 * undo its commits. Returns as examine(). */
static bool examine_file(struct scan *s, const struct finding *f,
                         struct hint *hint)
{
    struct mirror *m = s->m;
    bool busy = mirror_is_busy_database(&m->tree, &f->file);

    if (!busy && !is_unfinished(s, f, hint)) {
        resolve(s, f);
        return true;
    }
    if (s->policy == SCAN_RECORD && !mirror_is_sqlite(&m->tree, &f->file)) {
        if (hint != NULL) {
            await_rest(s, f, hint);
        }
        return false;
    }
    if (s->policy == SCAN_REVERT
            ? !busy
            : !(s->all || was_busy_database(f) ||
                (hint != NULL &&
                 m->now_ms - hint->since_ms >= MIRROR_LAGGING_MS))) {
        return false;
    }
    refuse(s, f, EBUSY);
    return true;
}

/* The mirror forgets what has become a database or a directory of Marmot's. A
 * commit to a database that is not replicated may change only its -wal. */
static void examine_skipped(struct scan *s, struct finding *f)
{
    size_t len = mirror_find_own_directory(&s->m->tree, &f->file);
    const char *suffix = strrchr(f->file.path, '-');
    char other[MIRROR_PATH_BYTES];
    struct index_row row;

    if (len == 0 && suffix != NULL && strcmp(suffix, SIDECAR_WAL) == 0) {
        len = (size_t)(suffix - f->file.path);
    }
    snprintf(other, sizeof other, "%.*s", (int)len, f->file.path);
    if (len != 0 && f->file.path[len] != '\0' &&
        index_get(&s->m->index, other, &row)) {
        watcher_add_hint(&s->m->watcher, other, s->m->now_ms);
    }
    if (f->indexed &&
        (f->row.state != INDEX_DELETED || s->policy == SCAN_REVERT)) {
        f->file.error = ENOENT;
        resolve(s, f);
    }
}

/* Two quick writes can leave the same timestamps, so a small file that was
 * closed is always read again. So is a large one of which growth.c has compared
 * only a part. */
static bool is_unchanged(struct scan *s, struct finding *f,
                         const struct hint *hint)
{
    if (S_ISDIR(f->file.st.st_mode) || !is_settled(s, f)) {
        return false;
    }
    if (f->indexed && f->file.error == 0 &&
        f->row.identity != f->file.identity) {
        /* An earlier version wrote this row. */
        f->row.identity = f->file.identity;
        index_put(&s->m->index, &f->row);
    }
    return s->policy == SCAN_REVERT || hint == NULL || f->file.error != 0 ||
           !((hint->closed && (f->file.st.st_size <= MIRROR_CHUNK_BYTES ||
                               hint->growth.unchecked > 0)) ||
             mirror_is_busy_database(&s->m->tree, &f->file));
}

/* If a directory has left, its event may not have been read yet. */
static void note_departure(struct scan *s, const struct finding *f,
                           struct hint *hint)
{
    if (s->policy != SCAN_RECORD || !f->indexed || f->row.digest == 0 ||
        (f->file.error != 0 && f->file.error != ENOENT)) {
        return;
    }
    if (f->row.identity != f->file.identity) {
        index_add_departure(&s->m->index, f->file.path, f->row.identity,
                            s->m->now_ms);
    }
    if (hint != NULL && f->row.identity == 0 && !S_ISDIR(f->file.st.st_mode)) {
        hint->deep = true;
    }
}

/* Returns false if the file is still being written. A resting file keeps its
 * hint too, because inotify does not report writes through a mapping. */
static bool examine_finding(struct scan *s, struct finding *f,
                            struct hint *hint)
{
    if (file_path_is_top(f->file.path)) {
        if (f->file.error == 0 && !is_settled(s, f)) {
            resolve(s, f);
        }
        return true;
    }
    if (is_unchanged(s, f, hint)) {
        return s->policy == SCAN_REVERT || hint == NULL || !hint->resting ||
               !is_unfinished(s, f, hint);
    }
    note_departure(s, f, hint);
    if (mirror_skips_file(&s->m->tree, &f->file)) {
        examine_skipped(s, f);
        return true;
    }
    if (hint == NULL || hint->reported) {
        hint_links(s, f);
    }
    if (mirror_refusal(&f->file) != 0) {
        refuse(s, f, mirror_refusal(&f->file));
    } else if (S_ISDIR(f->file.st.st_mode)) {
        examine_directory(s, f, hint == NULL || hint->deep);
    } else {
        return examine_file(s, f, hint);
    }
    return true;
}

/* Returns false if the file is unfinished, in which case it has a hint. */
static bool examine(struct scan *s, const char *path, struct hint *hint)
{
    struct mirror *m = s->m;
    struct finding f;
    bool finished;

    mirror_note_progress(m);
    find(m, path, &f);
    index_set_linked(&m->index, path,
                     f.file.identity != 0 && f.file.st.st_nlink > 1);
    finished = examine_finding(s, &f, hint);
    if (!finished && hint == NULL) {
        struct hint *earlier = watcher_find(&m->watcher, path);

        if (earlier != NULL) {
            earlier->listed = s->has_listed = true;
        }
        watcher_add_hint(&m->watcher, path, m->now_ms);
    }
    watcher_note_identity(&m->watcher, path, f.file.identity);
    return finished;
}

static bool is_draft(const char *path)
{
    return strcmp(path_name(path), TREE_DRAFT) == 0;
}

static void scan_path(void *arg, const char *path)
{
    struct scan *s = arg;

    if (s->policy == SCAN_REVERT && is_draft(path)) {
        tree_remove(&s->m->tree, path, false); /* A crash has left it. */
    } else if (!mirror_skips_path(&s->m->options->rules, path)) {
        (void)examine(s, path, NULL);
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

static bool on_hint(void *arg, struct hint *hint)
{
    bool finished = examine(arg, hint->path, hint);

    if (hint->deep) {
        scan_missing(arg, hint->path);
    }
    return finished;
}

/* A directory that the program has deleted has no files. */
static void scan_all(struct scan *s)
{
    struct tree *t = &s->m->tree;
    int fd = tree_open_directory(t, "");

    if (fd < 0 && t->fd >= 0) {
        tree_fail(t, "list", "", -fd);
        return;
    }
    watcher_begin_scan(&s->m->watcher);
    s->m->listed_ms = s->m->now_ms;
    s->m->sweep.is_active = false;
    s->directories = UINT64_MAX; /* The queues may be older than the hints. */
    if (fd >= 0) {
        scan_directory(s, fd, "");
        scan_path(s, MIRROR_TOP);
    }
    scan_missing(s, "");
}

/* Directories are left out, because inotify reports all their changes. */
static void continue_sweep(struct scan *s)
{
    struct sweep *sweep = &s->m->sweep;
    struct file_index *x = &s->m->index;
    bool is_first = sweep->last.path[0] == '\0';
    int files = is_first ? SWEEP_FIRST_FILES : SWEEP_FILES;
    struct index_row row = {.path = ""};

    for (int i = 0; is_first && i < files && index_next_linked(x, &row); i++) {
        scan_path(s, row.path);
    }
    for (int i = 0; sweep->is_active && i < files; i++) {
        sweep->is_active = index_next_below(x, "", &sweep->last);
        if (sweep->is_active && sweep->last.identity != 0) {
            scan_path(s, sweep->last.path);
        }
    }
}

/* Returns true if such a file has not been examined yet. */
static bool owe_open_files(struct scan *s)
{
    struct watcher *w = &s->m->watcher;
    bool has_new = false;

    for_each_hint (h, w) {
        if ((s->directories & directory_bit(h->path)) != 0 &&
            (h->open || h->writing || !h->reported) &&
            !heat_is_hot(&w->heat, h->path)) {
            h->owed = true;
            has_new |= !h->open;
        }
    }
    s->directories = 0;
    return has_new;
}

/* A file can be renamed between its event and its examination, so the events
 * are read again afterwards. */
static void record_hints(struct scan *s)
{
    struct mirror *m = s->m;
    enum watcher_selection selection =
        s->all ? WATCHER_ALL
        : tickets_need_scan(m) || m->scans_awaited || growth_is_pending(m)
            ? WATCHER_AWAITED
            : WATCHER_DUE;
    bool again = true;

    for (int i = 0; again && i < ROUNDS_MAX; i++) {
        s->has_listed = false;
        watcher_deliver(&m->watcher, m->now_ms, selection, on_hint, s);
        again = (watcher_read(&m->watcher, m->now_ms) || s->has_listed) &&
                selection != WATCHER_DUE;
        again |= s->directories != 0 && owe_open_files(s);
    }
}

void scan_changes(struct mirror *m, enum scan_policy policy, bool all)
{
    struct scan s = {.m = m, .policy = policy, .all = all};
    struct watcher *w = &m->watcher;
    bool sees_all;

    if (mirror_is_archive(&m->tree, MIRROR_TOP)) {
        failure_set(&m->failure,
                    "%s is an archive, which cannot be mirrored. Give -archive "
                    "a directory of its own",
                    m->root->path);
        return;
    }
    watcher_read(w, m->now_ms);
    w->has_renames = false;
    sees_all = w->needs_scan;
    if (w->needs_scan) {
        scan_all(&s);
    } else if (m->sweep.is_active) {
        continue_sweep(&s);
    }
    if (policy == SCAN_REVERT) {
        watcher_deliver(w, m->now_ms, all ? WATCHER_ALL : WATCHER_DUE, on_hint,
                        &s);
        return;
    }
    /* The suspicion must not end between the examination and this check. */
    sees_all = tickets_need_scan(m) && (sees_all || w->error == 0) &&
               !scan_may_have_crashed(m);
    record_hints(&s);
    if (sees_all && !w->needs_scan && !scan_may_have_crashed(m)) {
        tickets_note_scan(m);
    }
}
