/* inotify tells at once when a name in the folder of a database changes. Not
 * every file system has it, and a user has a limited number: so a timer
 * compares what is open with what is at the paths, too, and so does each
 * session that comes. A content that was written over shows by the time of the
 * last change: only jobs of this node write to a managed database file. */
#include "node/copy/control/file_watch.h"

#include <stdio.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/log.h"
#include "node/catalog/db_group.h"
#include "node/catalog/detach.h"
#include "node/copy/changed.h"
#include "node/copy/other_names.h"
#include "node/copy/socket_path.h"
#include "node/core/catalog.h"
#include "node/core/job.h"
#include "node/sessions/server.h"
#include "replication/copy/health.h"
#include "vfs/file/base_files.h"
#include "vfs/shared/slot_word.h"

#define LOOK_MS 250u
/* A database of the folder that has no file, and is not in the cluster. */
#define FORGET_US 60000000u

/* ---- the timer ----------------------------------------------------------- */

/* Has the file that could not be used been changed or taken away? */
static void look_at_refused(struct database *db)
{
    if (job_file_changed(db) || db->files.size <= 0) {
        changed_report(db, PATH_WRITTEN);
    }
}

/* A program may bring it without the library; with it, it has the slot. */
static void look_for_content(struct node *n, struct database *db)
{
    if (!copy_awaits_content(db)) {
        db->files.absent_us = 0;
        return;
    }
    if (access(db->path, F_OK) == 0) {
        db->files.absent_us = 0;
        if (!job_file_changed(db) && file_is_whole(db->path) &&
            copy_claim(db, ACCESS_EXCLUSIVE)) {
            changed_report(db, PATH_FILLED);
        }
    } else if (db->files.absent_us == 0) {
        db->files.absent_us = db_now(db);
    } else if (db->m == NULL && db->optional && !db->attached &&
               list_empty(&db->sessions) &&
               !database_awaits_archive(db, NULL, 0) &&
               (db_now(db) - db->files.absent_us >= FORGET_US ||
                (db->catalog.name_released && db_group_all_read(n)))) {
        log_info("detaching", "db=%s path=%s", db->name, db->path);
        detach_begin(db, REMOVAL_DETACH, NULL);
    }
}

static void listen_for_names(struct node *n, struct database *db)
{
    char folder[PATH_MAX];

    if (db->files.folder == 0 && n->files_fd >= 0) {
        snprintf(folder, sizeof folder, "%.*s",
                 (int)(strrchr(db->path, '/') - db->path) + 1, db->path);
        /* The same number for all databases of a folder; -1: it is not told. */
        db->files.folder = inotify_add_watch(n->files_fd, folder,
                                             IN_CREATE | IN_DELETE | IN_MOVE);
    }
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

/* Programs find their node by them. There is one slot at any time: sessions
 * that share the one before are closed, while none of them has it. */
static void look_at_socket(struct node *n, struct database *db)
{
    uint64_t socket = inode_of(db, ""), slot = inode_of(db, SLOT_SUFFIX);
    char why[TEXT_MAX];

    if (db->files.socket == 0) {
        db->files.socket = socket;
        db->files.slot = slot;
    }
    if (socket != 0 && socket == db->files.socket && slot != 0 &&
        slot == db->files.slot) {
        return;
    }
    if (!copy_claim(db, ACCESS_EXCLUSIVE)) {
        return; /* at the next look */
    }
    log_warn("socket_gone",
             "db=%s path=%s-marmot why=\"the socket or its -slot file was "
             "deleted or truncated; both are recreated\"",
             db->name, db->path);
    server_stop(db);
    slot_page_close(db->slot_fd, db->slot);
    db->slot = &db->own_slot;
    db->slot_fd = -1;
    db->files.socket = 0;
    if (server_start(n, db, why, sizeof why) != 0) {
        health_fault(db, why);
        log_error("no_socket", "db=%s why=\"%s\"", db->name, why);
    } else {
        health_fault(db, NULL);
    }
}

static void look_at(struct node *n, struct database *db)
{
    listen_for_names(n, db);
    other_names_look(n, db);
    if (copy_is_leaving(db) || copy_is_busy(db)) {
        return;
    }
    look_at_socket(n, db);
    server_share(db);
    if (db->copy.state == DB_REFUSED) {
        look_at_refused(db);
        return;
    }
    if (db->apply == NULL) {
        look_for_content(n, db);
        return;
    }
    changed_look(db);
    (void)job_file_changed(db); /* It counts the hard links. */
}

static void look_at_name(struct node *n, int folder, const char *name)
{
    for_each_database (db, n) {
        const char *own = strrchr(db->path, '/') + 1;
        size_t len = strlen(own);
        if (db->files.folder == folder && strncmp(name, own, len) == 0 &&
            (name[len] == '\0' || name[len] == '-')) {
            changed_look(db);
        }
    }
}

static void on_names(uv_poll_t *poll, int status, int events)
{
    char bytes[4096]
        __attribute__((aligned(__alignof__(struct inotify_event))));
    struct node *n = poll->data;
    ssize_t len = read(n->files_fd, bytes, sizeof bytes);

    (void)status;
    (void)events;
    for (ssize_t at = 0; at < len;) {
        const struct inotify_event *e = (const void *)(bytes + at);
        if (e->len > 0 && !n->stopping) {
            look_at_name(n, e->wd, e->name);
            other_names_meet(n, e->wd, e->name);
        }
        at += (ssize_t)(sizeof *e + e->len);
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct node *n = timer->data;

    for_each_database (db, n) {
        if (!n->stopping) {
            look_at(n, db);
        }
    }
    other_names_forget(n);
    /* A thousand databases are looked at once a second. */
    uv_timer_start(timer, on_timer, LOOK_MS + list_length(&n->databases), 0);
}

void file_watch_init(struct node *n)
{
    uv_timer_init(n->loop, &n->files_timer);
    n->files_timer.data = n;
    uv_timer_start(&n->files_timer, on_timer, 0, 0);
    n->files_fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    if (n->files_fd >= 0) {
        uv_poll_init(n->loop, &n->files_poll, n->files_fd);
        n->files_poll.data = n;
        uv_poll_start(&n->files_poll, UV_READABLE, on_names);
    }
}

static void on_poll_closed(uv_handle_t *h)
{
    struct node *n = h->data;

    close(n->files_fd);
}

void file_watch_close(struct node *n)
{
    if (n->files_timer.data != NULL) { /* the start came so far */
        uv_close((uv_handle_t *)&n->files_timer, NULL);
    }
    other_names_close(n);
    if (n->files_poll.data != NULL) {
        uv_close((uv_handle_t *)&n->files_poll, on_poll_closed);
    }
}
