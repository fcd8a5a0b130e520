/* A file in -db-dir becomes a database in one of three ways: a program asks for
 * it (folder_news.h), a scan finds it, or the cluster has its name.
 *
 * A program without the library may be writing to a file that a scan finds. The
 * node waits for a moment without a transaction, switches the file to WAL mode,
 * and only then attaches it.
 *
 * inotify triggers scans of the directory itself. A worker thread scans the
 * subdirectories every few seconds, because they may hold many files. */
#include "node/catalog/folder.h"

#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "node/catalog/folder_attach.h"
#include "node/catalog/folder_claim.h"
#include "node/catalog/folder_walk.h"
#include "node/core/catalog.h"

#define SCAN_MS 200u
#define TICK_MS 1000u
#define WALK_EVERY_US 3000000u
#define WALK_PAUSE_FACTOR 50u /* times the duration of a long walk */
#define WALK_BYTES_MAX (16u << 20)
/* A busy program pauses for moments only. They are looked for by the loop,
 * which has other things to do as well. */
#define LOOK_AGAIN_MS 20u

/* A process runs one node. The handles must outlive folder_close. */
static struct folder the_folder;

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
        if (folder_walk_has_socket(path) || access(path, F_OK) == 0) {
            return false;
        }
        folder_path_of(f, file, path);
    }
    if (folder_walk_has_socket(path)) { /* the usual case: no need to read it */
        return stat(path, &st) == 0 && st.st_size > 0;
    }
    content = folder_walk_content(path);
    return content != FOLDER_CONTENT_NONE && content != FOLDER_CONTENT_OTHER;
}

static bool scan_file(void *arg, const char *file)
{
    struct folder *f = arg;
    char why[FOLDER_WHY_BYTES] = "";

    if (may_be_database(f, file)) {
        (void)folder_consider(f, file, BY_SCAN, why);
    }
    return true;
}

static void on_scan(uv_timer_t *timer);

static void scan_soon(struct folder *f, uint64_t ms)
{
    if (!uv_is_active((uv_handle_t *)&f->scan_timer)) {
        uv_timer_start(&f->scan_timer, on_scan, ms, 0);
    }
}

static void scan(struct folder *f)
{
    struct node *n = f->node;
    int rv;

    f->busy.count = 0;
    rv = folder_walk_top(n->options, scan_file, f);
    if (rv != 0) {
        log_warn("db_dir", "path=%s why=\"%s\"", n->options->db_dir,
                 err_str(rv));
        return;
    }
    folder_skipped_sweep(&f->skipped, false);
    if (f->busy.count > 0) {
        /* A program that has not paused for long is not about to. */
        scan_soon(f, (f->busy.said ? SCAN_MS : LOOK_AGAIN_MS) +
                         catalog_count(n) / 10);
    }
}

static void on_scan(uv_timer_t *timer)
{
    struct folder *f = timer->data;

    if (!f->node->stopping) {
        scan(f);
    }
}

static void on_event(uv_fs_event_t *h, const char *name, int events, int status)
{
    struct folder *f = h->data;
    enum folder_file kind =
        name == NULL ? FOLDER_FILE_DATABASE : folder_names_classify(name);

    (void)events;
    (void)status;
    /* Several things happen to a file while it is made. */
    if (kind != FOLDER_FILE_OWN && kind != FOLDER_FILE_SQLITE) {
        scan_soon(f, SCAN_MS + catalog_count(f->node) / 2);
    }
}

static bool collect_file(void *arg, const char *file)
{
    struct folder *f = arg;

    return !atomic_load(&f->walk.cancelled) &&
           (!may_be_database(f, file) ||
            buf_append(&f->walk.found, file, strlen(file) + 1) == 0);
}

static void run_walk(uv_work_t *work)
{
    struct folder *f = work->data;

    folder_walk_below(f->node->options, collect_file, f);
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
            (void)scan_file(f, files + at);
        }
        folder_skipped_sweep(&f->skipped, true);
        now = f->node->env.now_us(f->node);
        pause_us = (now - f->walk.began_us) * WALK_PAUSE_FACTOR;
        f->walk.next_us =
            now + (pause_us > WALK_EVERY_US ? pause_us : WALK_EVERY_US);
    }
    buf_close(&f->walk.found);
    f->walk.running = false;
}

static void walk_if_due(struct folder *f)
{
    uint64_t now = f->node->env.now_us(f->node);

    if (!f->walk.running && now >= f->walk.next_us) {
        f->walk.began_us = now;
        buf_init(&f->walk.found, WALK_BYTES_MAX);
        f->walk.running = uv_queue_work(f->node->loop, &f->walk.work, run_walk,
                                        walk_done) == 0;
    }
}

/* ---- requests of programs and of the cluster ----------------------------- */

static void on_request(void *arg, const char *file, char *refusal, size_t size)
{
    struct folder *f = arg;
    char why[FOLDER_WHY_BYTES] = "";

    if (f->node->stopping) {
        return;
    }
    if (folder_consider(f, file, BY_PROGRAM, why) == ERR_MISMATCH) {
        snprintf(refusal, size, "%s", why);
    }
}

static void add_known(struct folder *f, const char *file, const char *name)
{
    char why[FOLDER_WHY_BYTES] = "";

    if (catalog_find(f->node, name) == NULL &&
        folder_name_refusal(f, file) == NULL) {
        (void)folder_consider(f, file, BY_CLUSTER, why);
    }
}

void folder_host(struct node *n, const char *file)
{
    char name[DB_NAME_MAX + 1];

    if (n->folder != NULL && folder_name_refusal(n->folder, file) == NULL) {
        folder_names_encode(file, name);
        add_known(n->folder, file, name);
    }
}

void folder_enrolled(struct node *n, const char *name)
{
    char file[FOLDER_FILE_BYTES];

    if (n->folder == NULL) {
        return;
    }
    if (folder_names_decode(name, file)) {
        add_known(n->folder, file, name);
    } else if (folder_names_is_hashed(name)) {
        n->folder->names_missing = true;
        folder_peers_ask(n, name);
    }
}

void folder_heard(struct node *n, uint64_t peer, const void *payload,
                  size_t len)
{
    struct folder *f = n->folder;
    char file[FOLDER_FILE_BYTES], name[DB_NAME_MAX + 1];

    if (folder_peers_heard(n, peer, payload, len, file) && f != NULL &&
        folder_name_refusal(f, file) == NULL) {
        folder_names_encode(file, name);
        if (catalog_group(n, name) != NULL) {
            add_known(f, file, name);
        }
    }
}

static void ask_for_missing_names(struct folder *f)
{
    struct node *n = f->node;

    f->names_missing = false;
    for (unsigned i = 0; i < n->options->shards; i++) {
        const struct list *dbs = &n->group[i].machine.dbs;
        for (const struct list *l = dbs->next; l != dbs; l = l->next) {
            const struct machine_db *m =
                LIST_ENTRY(l, const struct machine_db, link);
            if (m->local == NULL && folder_names_is_hashed(m->name)) {
                folder_enrolled(n, m->name);
            }
        }
    }
}

static void on_tick(uv_timer_t *timer)
{
    struct folder *f = timer->data;
    struct node *n = f->node;

    if (n->stopping || n->groups == NULL) {
        return;
    }
    if (f->names_missing) {
        ask_for_missing_names(f);
    }
    if (folder_is_there(n)) {
        (void)folder_claim_directory(n->options); /* it may have been deleted */
        folder_news_repair(&f->news);
        if (f->skipped.count > 0) { /* a reason may no longer hold */
            scan_soon(f, catalog_count(n));
        }
        walk_if_due(f);
    }
}

/* ---- start and stop ------------------------------------------------------ */

void folder_warnings(const struct node *n,
                     void (*each)(void *arg, const char *text), void *arg)
{
    if (n->folder != NULL) {
        folder_skipped_list(&n->folder->skipped, n->options->db_dir, each, arg);
    }
}

bool folder_is_there(const struct node *n)
{
    struct stat st;

    return n->folder != NULL && stat(n->options->db_dir, &st) == 0 &&
           st.st_dev == n->folder->device && st.st_ino == n->folder->inode;
}

int folder_watch(struct node *n, char *why, size_t size)
{
    struct folder *f = &the_folder;
    struct stat st;
    int rv;

    if (n->options->db_dir[0] == '\0') {
        return 0;
    }
    n->folder = f;
    f->node = n;
    f->events.data = f->scan_timer.data = f->tick_timer.data = f;
    f->walk.work.data = f;
    f->news = (struct folder_news){
        .dir = n->options->db_dir, .request = on_request, .arg = f};
    folder_skipped_init(&f->skipped);
    uv_fs_event_init(n->loop, &f->events);
    uv_timer_init(n->loop, &f->scan_timer);
    uv_timer_init(n->loop, &f->tick_timer);
    if (stat(n->options->db_dir, &st) == 0) {
        f->device = st.st_dev;
        f->inode = st.st_ino;
    }
    scan(f);
    if (n->options->db_subdirs) {
        folder_walk_below(n->options, scan_file, f);
    }
    folder_news_open(&f->news, n->loop);
    uv_timer_start(&f->tick_timer, on_tick, SCAN_MS, TICK_MS);
    rv = uv_fs_event_start(&f->events, on_event, n->options->db_dir, 0);
    if (rv != 0) {
        snprintf(why, size, "-db-dir %s: %s", n->options->db_dir,
                 uv_strerror(rv));
    }
    return rv;
}

void folder_close(struct node *n)
{
    struct folder *f = n->folder;

    if (f == NULL) {
        return;
    }
    n->folder = NULL;
    atomic_store(&f->walk.cancelled, true);
    uv_close((uv_handle_t *)&f->events, NULL);
    uv_close((uv_handle_t *)&f->scan_timer, NULL);
    uv_close((uv_handle_t *)&f->tick_timer, NULL);
    folder_news_close(&f->news);
    folder_skipped_close(&f->skipped);
}
