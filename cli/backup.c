/* marmot backup DB FILE: the pages as the node reads them, in one consistent
 * view. The file gets its name if the pages match the node's checksum. */
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/application_files.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/new_file.h"
#include "base/own_mark.h"
#include "base/paced_sync.h"
#include "cli/backup_directory.h"
#include "cli/check_unused.h"
#include "cli/database_label.h"
#include "cli/internal.h"
#include "import/check_file.h"
#include "import/named_file.h"
#include "pane/health_words.h"
#include "wire/entry.h"
#include "wire/ids.h"
#include "wire/page.h"

#define CATCH_UP_MS 10000u
#define POLL_US 100000u

struct backup {
    const char *name;
    struct pinned_file target;
    /* The incomplete file: its name in messages, and its path beside `target`.
     */
    char part[PATH_MAX + 16], pinned_part[PATH_MAX + 16];
    int fd;
    char position[64];
    bool freshness_unknown, accepts_stale;
    bool node_is_behind; /* The node has failed to catch up already. */
    uint64_t checksum, found;
    uint32_t page_size;
    uint64_t size, done;
    /* the page at hand */
    uint8_t page[PAGE_SIZE_MAX];
    uint32_t held;
    struct progress progress;
};

static void on_header(void *arg, const char *name, const char *value)
{
    struct backup *b = arg;

    if (strcasecmp(name, "X-Marmot-Position") == 0) {
        snprintf(b->position, sizeof b->position, "%s", value);
    } else if (strcasecmp(name, "X-Marmot-Checksum") == 0) {
        b->checksum = strtoull(value, NULL, 16);
    } else if (strcasecmp(name, "X-Marmot-Page-Size") == 0) {
        b->page_size = (uint32_t)strtoul(value, NULL, 10);
    } else if (strcasecmp(name, "X-Marmot-Freshness") == 0) {
        b->freshness_unknown = strcmp(value, "unknown") == 0;
    } else if (strcasecmp(name, "Content-Length") == 0) {
        b->size = strtoull(value, NULL, 10);
    }
}

static int write_page(struct backup *b)
{
    int rv = file_write_all(b->fd, b->page, b->page_size);

    if (rv != 0) {
        return cli_fail("%s: %s", b->part, err_str(rv));
    }
    b->held = 0;
    b->found ^= page_hash((uint32_t)(b->done / b->page_size) + 1, b->page,
                          b->page_size);
    b->done += b->page_size;
    progress_show(&b->progress, b->done, b->size);
    return 0;
}

static int check_fresh(const struct backup *b)
{
    if (b->freshness_unknown && !b->accepts_stale) {
        return cli_fail(
            "%s was not backed up: this node's copy may be out of date, "
            "because the node has no majority or has not caught up. Ask "
            "another node with -pane. To save this copy anyway, add "
            "-accept-stale",
            database_label(b->name));
    }
    return 0;
}

static int on_bytes(void *arg, const void *bytes, size_t len)
{
    struct backup *b = arg;
    const uint8_t *from = bytes;

    if (check_fresh(b) != 0) {
        return 1;
    }
    if (!page_size_valid(b->page_size)) {
        return cli_fail(
            "the answer is not a backup. Check that -pane names a node's "
            "control pane");
    }
    while (len > 0) {
        size_t n = b->page_size - b->held;
        n = n < len ? n : len;
        memcpy(b->page + b->held, from, n);
        b->held += (uint32_t)n;
        from += n;
        len -= n;
        if (b->held == b->page_size && write_page(b) != 0) {
            return 1;
        }
    }
    return 0;
}

/* ---- is it whole? -------------------------------------------------------- */

/* An exact copy of a corrupt database is worth keeping, but a script must learn
 * of the corruption. */
static int check_content(const struct backup *b, const char *file)
{
    char why[512];
    int rv = check_path(file, why, sizeof why);

    if (rv == ERR_CORRUPT) {
        return cli_fail(
            "%s is an exact copy of %s, but that database %s. Keep "
            "your earlier backups",
            file, database_label(b->name), why);
    }
    if (rv != 0) {
        cli_fail("warning: %s matches the node's checksum, but %s", file, why);
    }
    return 0;
}

static int check_checksum(const struct backup *b)
{
    if (b->held != 0 || b->done != b->size || b->found != b->checksum) {
        return cli_fail(
            "the backup of %s is incomplete or corrupt: its checksum is "
            "%016" PRIx64 ", not %016" PRIx64 ". Repeat the command",
            database_label(b->name), b->found, b->checksum);
    }
    return 0;
}

/* ---- the command --------------------------------------------------------- */

static int take(const struct call *c, struct backup *b)
{
    struct http_sink sink = {b, on_header, on_bytes};
    char path[64 + DB_NAME_MAX];
    int rv;

    snprintf(path, sizeof path, "/backup/%s%s", b->name,
             b->accepts_stale || b->node_is_behind ? "?stale=1" : "");
    rv = http_stream(c, path, &sink);
    progress_end(&b->progress);
    return rv == 0 ? check_checksum(b) : rv;
}

static int print_done(const struct call *c, const struct backup *b,
                      const char *file)
{
    FILE *out = b->fd == STDOUT_FILENO ? stderr : stdout;
    char room[32];
    json_t *said;

    if (file != NULL && fnmatch("*.gz", file, 0) == 0) {
        cli_fail(
            "warning: %s is not compressed. To compress a backup, give - as "
            "the file, and pipe the output into gzip",
            file);
    }
    if (b->freshness_unknown) {
        fprintf(stderr,
                "marmot: warning: the backup of %s may be out of date: the "
                "node cannot reach a majority of the voters, or has not "
                "caught up with them. For a current "
                "backup, ask another node with -pane\n",
                database_label(b->name));
    }
    if (!c->json) {
        fprintf(out, "%s: %s at position %s, verified, in %s%s\n",
                database_label(b->name), progress_bytes(b->size, room),
                b->position, file,
                b->freshness_unknown ? " (freshness unknown)" : "");
        return 0;
    }
    said = json_pack("{s:s, s:s, s:I, s:s?, s:b}", "database", b->name,
                     "position", b->position, "bytes", (json_int_t)b->size,
                     "file", file, "freshness_unknown", b->freshness_unknown);
    json_dumpf(said, out, c->all ? 0 : JSON_INDENT(2));
    fputc('\n', out);
    json_decref(said);
    return 0;
}

static int to_standard_output(const struct call *c, struct backup *b)
{
    if (isatty(STDOUT_FILENO)) {
        return cli_fail(
            "the standard output is a terminal: redirect it, or name a file");
    }
    b->fd = STDOUT_FILENO;
    snprintf(b->part, sizeof b->part, "the standard output");
    return take(c, b) != 0 ? 1 : print_done(c, b, b->part);
}

/* Returns a path of the open file that no other user can replace. */
static const char *opened_path(const struct backup *b)
{
    static char path[32];

    snprintf(path, sizeof path, "/proc/self/fd/%d", b->fd);
    return path;
}

/* An empty FILE.part is removed, because `restore -all` would report it. */
static int use_private_part(struct backup *b, const char *file)
{
    int fd;

    if (lseek(b->fd, 0, SEEK_END) == 0) {
        unlink(b->pinned_part);
    }
    snprintf(b->pinned_part, sizeof b->pinned_part, "%s.XXXXXX.part",
             b->target.path);
    fd = mkostemps(b->pinned_part, (int)strlen(".part"), O_CLOEXEC);
    snprintf(b->part, sizeof b->part, "%s%s", file,
             b->pinned_part + strlen(b->target.path));
    if (fd < 0) {
        return cli_fail("%s: %s", b->part, strerror(errno));
    }
    close(b->fd);
    b->fd = fd;
    return 0;
}

/* An interrupted backup leaves its file unlocked, and the next one reuses it.
 * Between the open and the lock, another backup may have published the file.
 * Without locks, each backup needs its own file. */
static int claim_part(struct backup *b, const char *file, bool is_new)
{
    struct stat opened, named;
    bool locked = flock(b->fd, LOCK_EX | LOCK_NB) == 0;

    if (!locked && errno != EWOULDBLOCK) {
        return use_private_part(b, file);
    }
    if (!locked || fstat(b->fd, &opened) != 0 ||
        stat(b->pinned_part, &named) != 0 || opened.st_ino != named.st_ino) {
        return cli_fail(
            "another backup is writing %s. Wait for it, or name another file",
            b->part);
    }
    if (opened.st_size > 0 && own_mark_get(opened_path(b)) == OWN_MARK_ABSENT) {
        return use_private_part(b, file); /* No backup has left this file. */
    }
    /* Another user may have prepared the file, in order to read the backup. */
    if (!is_new && (opened.st_uid != geteuid() || opened.st_nlink != 1 ||
                    (opened.st_mode & (S_IFMT | 0077)) != S_IFREG)) {
        unlink(b->pinned_part);
        return use_private_part(b, file);
    }
    own_mark_set(opened_path(b));
    return ftruncate(b->fd, 0) == 0
               ? 0
               : cli_fail("%s: %s", b->part, strerror(errno));
}

static int write_and_publish(const struct call *c, struct backup *b,
                             const char *file)
{
    int rv = take(c, b);

    if (rv == 0 && (rv = file_sync_paced(b->fd)) != 0) {
        rv = cli_fail("%s: %s", b->part, strerror(-rv));
    }
    if (rv != 0) {
        unlink(b->pinned_part);
        return rv;
    }
    own_mark_remove(opened_path(b));
    rv = file_publish(b->pinned_part, b->target.path);
    if (rv != 0) {
        return cli_fail("cannot create %s: %s. The complete backup is in %s",
                        file, err_str(rv), b->part);
    }
    return 0;
}

static int write_pinned(const struct call *c, struct backup *b,
                        const char *file)
{
    const int flags = O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
    bool is_new;
    int rv;

    snprintf(b->pinned_part, sizeof b->pinned_part, "%s.part", b->target.path);
    b->fd = open(b->pinned_part, flags | O_EXCL, 0600);
    is_new = b->fd >= 0;
    if (!is_new && errno == EEXIST) {
        b->fd = open(b->pinned_part, flags, 0600);
    }
    if (b->fd < 0) {
        return cli_fail("%s: %s", b->part,
                        errno == ELOOP ? "it is a symbolic link. Remove it"
                                       : strerror(errno));
    }
    rv = claim_part(b, file, is_new);
    rv = rv == 0 ? write_and_publish(c, b, file) : rv;
    close(b->fd);
    return rv;
}

static int to_file(const struct call *c, struct backup *b, const char *file)
{
    int rv;

    if (check_unused(file) != 0) {
        return 1;
    }
    snprintf(b->part, sizeof b->part, "%s.part", file);
    rv = named_file_pin(&b->target, file);
    rv = rv == 0 ? write_pinned(c, b, file)
                 : cli_fail("%s: %s", b->part, err_str(rv));
    named_file_unpin(&b->target);
    rv = rv == 0 ? check_content(b, file) : rv;
    return rv == 0 ? print_done(c, b, file) : rv;
}

static int back_up(const struct call *c, const char *name, const char *file,
                   bool node_is_behind)
{
    struct backup *b = calloc(1, sizeof *b);
    int rv;

    if (b == NULL) {
        return cli_fail("out of memory");
    }
    b->name = name;
    b->accepts_stale = call_has(c, "accept-stale");
    b->node_is_behind = node_is_behind;
    b->progress = (struct progress){.what = "backup", .name = name};
    rv =
        strcmp(file, "-") == 0 ? to_standard_output(c, b) : to_file(c, b, file);
    free(b);
    return rv;
}

/* A first transaction that was rolled back leaves a ready copy without pages.
 */
bool status_has_no_pages(const json_t *database)
{
    const json_t *copy = json_object_get(database, "copy");
    char room[32];
    const char *state = show_text(copy, "state", room);

    return strcmp(state, "empty") == 0 ||
           (strcmp(state, "ready") == 0 && show_number(copy, "pages") == 0 &&
            strncmp(show_text(database, "position", room), "0:", 2) == 0);
}

static int note_path(const json_t *status, const json_t *database,
                     const char *directory)
{
    char room[32];
    const char *top =
        show_text(json_object_get(status, "node"), "db_dir", room);
    const char *name = show_text(database, "name", room);
    const char *path = show_text(database, "path", room);
    size_t len = strlen(top);
    int rv = strncmp(path, top, len) == 0 && path[len] == '/'
                 ? backup_directory_set_path(
                       directory, backup_directory_file(name), path + len + 1)
                 : 0;

    return rv == 0 ? 0
                   : cli_fail("cannot record the path of %s in %s: %s", name,
                              directory, err_str(rv));
}

static void warn_of_unhosted(const json_t *status)
{
    uint64_t all =
        show_number(json_object_get(status, "node"), "cluster_databases");
    uint64_t hosted = 0;
    const json_t *d;
    size_t i;

    json_array_foreach(json_object_get(status, "databases"), i, d)
    {
        hosted += json_is_string(json_object_get(d, "uuid"));
    }
    if (hosted < all) {
        cli_fail(
            "warning: this node hosts only %" PRIu64
            " of the cluster's %" PRIu64
            " databases. To back up the others, name another node with -pane",
            hosted, all);
    }
}

/* Returns 0 if the node knows every database that existed `age_ms` ago,
 * ERR_BUSY if it is catching up, and ERR_IO if it is too unhealthy to tell. */
static int check_caught_up(const struct call *c, uint64_t age_ms)
{
    struct call quiet = *c;
    char path[64], room[32];
    const char *state;
    json_t *health;
    int rv;

    quiet.quiet = true; /* The request for the status reports a failure. */
    snprintf(path, sizeof path, "/health?age=%" PRIu64, age_ms);
    health = http_get(&quiet, path, true);
    state = show_text(health, "status", room);
    if (strcmp(state, "starting") == 0 || strcmp(state, "lagging") == 0) {
        rv = ERR_BUSY;
    } else {
        rv = json_is_null(json_object_get(health, "why")) ||
                     health_spares_replication(state)
                 ? 0
                 : ERR_IO;
    }
    json_decref(health);
    return rv;
}

static int await_catch_up(const struct call *c)
{
    uint64_t began_ms = clock_ms();
    int rv = check_caught_up(c, 0);

    while (rv == ERR_BUSY && clock_ms() - began_ms < CATCH_UP_MS) {
        usleep(POLL_US);
        rv = check_caught_up(c, clock_ms() - began_ms);
    }
    return rv;
}

/* Returns the number of failures. One does not keep the other databases from
 * being backed up. */
static unsigned back_up_each(const struct call *c, const json_t *status,
                             const char *directory, bool files,
                             bool node_is_behind)
{
    char file[PATH_MAX], room[32];
    unsigned failed = 0;
    const json_t *d;
    size_t i;

    json_array_foreach(json_object_get(status, "databases"), i, d)
    {
        const char *name = show_text(d, "name", room);

        if (database_may_hold_files(name) != files) {
            continue;
        }
        if (status_has_no_pages(d)) {
            fprintf(stderr, "%s: empty, so there is nothing to back up\n",
                    database_label(name));
            continue;
        }
        snprintf(file, sizeof file, "%s/%s", directory,
                 backup_directory_file(name));
        failed += !db_name_valid(name) ||
                  back_up(c, name, file, node_is_behind) != 0 ||
                  note_path(status, d, directory) != 0;
    }
    return failed;
}

/* Mirrored files come last, so that the backup has the files of all its rows.
 */
static int back_up_all(const struct call *c, const char *directory)
{
    int behind = await_catch_up(c), rv;
    json_t *status = http_get(c, "/status", false);
    size_t count = json_array_size(json_object_get(status, "databases"));
    unsigned failed;

    if (status == NULL) {
        return 1;
    }
    rv = named_file_make_directory(directory);
    if (rv != 0) {
        json_decref(status);
        return cli_fail("cannot create %s: %s", directory, err_str(rv));
    }
    failed = back_up_each(c, status, directory, false, behind != 0);
    failed += back_up_each(c, status, directory, true, behind != 0);
    warn_of_unhosted(status);
    json_decref(status);
    if (behind != 0) {
        /* An operator who has lost the majority needs what this node has. */
        bool usable = call_has(c, "accept-stale") && count > 0;
        cli_fail(
            "%s%s may lack databases, because the node is unhealthy or has not "
            "caught up. Repeat the command later, or ask another node with "
            "-pane%s",
            usable ? "warning: " : "", directory,
            usable || count == 0
                ? ""
                : ". To accept this node's copies, add -accept-stale");
        if (!usable) {
            return 1;
        }
    }
    return failed == 0 ? 0
                       : cli_fail("%u of %zu databases were not backed up",
                                  failed, count);
}

int backup_command(const struct call *c)
{
    if (call_selects_state(c)) {
        cli_fail(
            "a backup holds the current state. To write an earlier state to a "
            "file, run marmot restore -o FILE URL/DB -at TIME");
        return 2;
    }
    if (c->all && c->argc == 1 && strcmp(c->argv[0], "-") != 0) {
        return back_up_all(c, c->argv[0]);
    }
    if (c->all || c->argc != 2 || !db_name_valid(c->argv[0])) {
        cli_fail(
            "usage: marmot backup DB FILE, or marmot backup -all DIR (marmot "
            "list shows the names)");
        return 2;
    }
    return back_up(c, c->argv[0], c->argv[1], false);
}
