/* -db-dir: every database in a folder is kept, by its file name.
 *
 * A database that another node has brought gets a file here. A program with the
 * library tells of one before it makes the file (folder_news.h); other files
 * are found when they have become databases.
 *
 * The program that makes such a file works with it at that moment, and knows of
 * no node. So the file is its own, and has no socket, until there is a moment
 * in which nobody has a transaction: then it is switched to WAL mode, in which
 * the node can open it beside programs, and only then it is managed. */
#include "node/databases/folder.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/err.h"
#include "base/log.h"
#include "node/core/catalog.h"
#include "node/databases/attach.h"
#include "node/databases/folder_news.h"
#include "node/files/changed.h"
#include "vfs/image.h"
#include "vfs/slot_word.h"

#define SCAN_MS 200u
/* A busy program pauses for moments only. They are looked for by the loop,
 * which has other things to do as well. */
#define LOOK_US 1000u
#define LOOK_AGAIN_MS 20u
#define SAY_US 10000000u
#define PAUSED_US 1000000u /* not seen busy for so long */
#define FILE_MAX (PATH_MAX + DB_NAME_MAX + 2)

/* Is it the name of a database, not of what belongs to one? */
static bool is_candidate(const char *name)
{
    static const char *const others[] = {
        "-wal", "-shm", "-journal", "-marmot", SLOT_SUFFIX, ".marmot-image"};
    size_t len = strlen(name);

    if (name[0] == '.' || !db_name_valid(name) || len > DB_NAME_MAX ||
        strstr(name, IMAGE_ASIDE) != NULL ||
        strstr(name, ".dropped-") != NULL) {
        return false;
    }
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        size_t n = strlen(others[i]);
        if (len > n && strcmp(name + len - n, others[i]) == 0) {
            return false;
        }
    }
    return true;
}

static void say_full(const char *name)
{
    static bool said;

    if (!said) {
        said = true;
        log_error("not_attached",
                  "db=%s why=\"a node has at most %d databases: this file and "
                  "all others that come are not replicated; move databases to "
                  "another node or detach some\"",
                  name, DATABASES_MAX);
    }
}

bool folder_waits(struct node *n, char *why, size_t size)
{
    const struct folder_busy *b = &n->folder_busy;
    uint64_t now = n->env.now_us(n);

    if (b->last_us - b->since_us < SAY_US || now - b->last_us > PAUSED_US) {
        return false;
    }
    snprintf(why, size,
             "database %s: programs have had transactions in it without a "
             "pause for %u s, and it is not replicated before there is one",
             b->name, SAY_US / 1000000u);
    return true;
}

/* One file at a time is named, and once. */
static void note_busy(struct node *n, const char *name)
{
    struct folder_busy *b = &n->folder_busy;
    uint64_t now = n->env.now_us(n);
    char why[TEXT_MAX];

    if (now - b->last_us > PAUSED_US) {
        snprintf(b->name, sizeof b->name, "%s", name);
        b->since_us = now;
        b->said = false;
    }
    if (strcmp(b->name, name) != 0) {
        return;
    }
    b->last_us = now;
    if (!b->said && folder_waits(n, why, sizeof why)) {
        b->said = true;
        log_warn("not_attached", "db=%s why=\"%s\"", name, why);
    }
}

/* Is it there under whatever name? One may have been renamed, or be a link. */
static bool is_kept(struct node *n, const char *name, char path[FILE_MAX])
{
    snprintf(path, FILE_MAX, "%s/%s", n->options->db_dir, name);
    return catalog_find(n, name) != NULL || attach_keeps_file(n, path);
}

static void add(struct node *n, const char *name, const char *path)
{
    char why[TEXT_MAX];
    struct database *db;

    if (list_length(&n->databases) >= DATABASES_MAX) {
        say_full(name);
    } else if (attach_file(n, name, path, &db, why, sizeof why) == 0) {
        db->optional = true;
        log_info("attached", "db=%s path=%s", db->name, path);
    } else {
        log_warn("not_attached", "db=%s why=\"%s\"", name, why);
    }
}

/* Add what a program has made. False: not yet, it is working with it. */
static bool add_found(struct node *n, const char *name, uint64_t look_us)
{
    char path[FILE_MAX];

    if (is_kept(n, name, path) || !file_is_whole(path)) {
        return true; /* nothing that is a database, or not yet */
    }
    if (list_length(&n->databases) < DATABASES_MAX &&
        file_switch_to_wal(path, look_us) == ERR_BUSY) {
        note_busy(n, name);
        return false;
    }
    add(n, name, path);
    return true;
}

/* The group has a database that is not here. */
void folder_enrolled(struct node *n, const char *name)
{
    char path[FILE_MAX];

    if (n->options->db_dir[0] != '\0' && is_candidate(name) &&
        !is_kept(n, name, path)) {
        add(n, name, path);
    }
}

void folder_announced(struct node *n, const char *name)
{
    char path[FILE_MAX];
    struct stat st;

    if (is_candidate(name) && !is_kept(n, name, path) &&
        (stat(path, &st) != 0 || st.st_size == 0)) {
        add(n, name, path);
    }
}

static void on_scan(uv_timer_t *timer);

static void scan(struct node *n)
{
    DIR *dir = opendir(n->options->db_dir);
    struct dirent *e;
    unsigned busy = 0;

    if (dir == NULL) {
        log_warn("db_dir", "path=%s why=\"%s\"", n->options->db_dir,
                 strerror(errno));
        return;
    }
    while ((e = readdir(dir)) != NULL) {
        if (is_candidate(e->d_name) &&
            !add_found(n, e->d_name, LOOK_US / (busy + 1))) {
            busy++;
        }
    }
    closedir(dir);
    if (busy > 0) {
        /* Who has not paused for long is not about to. */
        uv_timer_start(&n->folder_timer, on_scan,
                       (n->folder_busy.said ? SCAN_MS : LOOK_AGAIN_MS) +
                           list_length(&n->databases) / 10,
                       0);
    }
}

static void on_scan(uv_timer_t *timer)
{
    scan(timer->data);
}

static void on_folder(uv_fs_event_t *h, const char *name, int events,
                      int status)
{
    struct node *n = h->data;

    (void)events;
    (void)status;
    /* Several things happen to a file while it is made. */
    if ((name == NULL || is_candidate(name)) &&
        !uv_is_active((uv_handle_t *)&n->folder_timer)) {
        uv_timer_start(&n->folder_timer, on_scan, SCAN_MS, 0);
    }
}

bool folder_is_there(const struct node *n)
{
    struct stat st;

    return stat(n->options->db_dir, &st) == 0 &&
           st.st_dev == n->folder_device && st.st_ino == n->folder_inode;
}

int folder_watch(struct node *n, char *why, size_t size)
{
    struct stat st;
    int rv;

    if (n->options->db_dir[0] == '\0') {
        return 0;
    }
    if (stat(n->options->db_dir, &st) == 0) {
        n->folder_device = st.st_dev;
        n->folder_inode = st.st_ino;
    }
    scan(n);
    folder_news_open(n);
    rv = uv_fs_event_start(&n->folder, on_folder, n->options->db_dir, 0);
    if (rv != 0) {
        snprintf(why, size, "-db-dir %s: %s", n->options->db_dir,
                 uv_strerror(rv));
    }
    return rv;
}

void folder_init(struct node *n)
{
    uv_fs_event_init(n->loop, &n->folder);
    uv_timer_init(n->loop, &n->folder_timer);
    n->folder.data = n->folder_timer.data = n;
}

void folder_close(struct node *n)
{
    uv_close((uv_handle_t *)&n->folder, NULL);
    uv_close((uv_handle_t *)&n->folder_timer, NULL);
    folder_news_close(n);
}
