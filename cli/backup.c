/* marmot backup DB FILE: the pages as the node reads them, in one consistent
 * view. They are compared with the checksum that the node keeps of them, and
 * the file with what SQLite thinks of it, before it gets its name. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/check_file.h"
#include "cli/internal.h"
#include "wire/entry.h"
#include "wire/page.h"

struct backup {
    const char *name;
    char part[PATH_MAX]; /* what is written to */
    int fd;
    char position[64];
    bool freshness_unknown;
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
    size_t at = 0;

    b->held = 0;
    b->found ^= page_hash((uint32_t)(b->done / b->page_size) + 1, b->page,
                          b->page_size);
    while (at < b->page_size) {
        ssize_t n = write(b->fd, b->page + at, b->page_size - at);
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0) {
            return cli_fail("%s: %s", b->part, strerror(errno));
        }
        at += (size_t)n;
    }
    b->done += b->page_size;
    progress_show(&b->progress, b->done, b->size);
    return 0;
}

static int on_bytes(void *arg, const void *bytes, size_t len)
{
    struct backup *b = arg;
    const uint8_t *from = bytes;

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

/* Nothing uses the file yet, and nothing shall appear beside it. To be freed by
 * sqlite3_free(). */
static char *immutable_uri(const char *path)
{
    sqlite3_str *uri = sqlite3_str_new(NULL);

    /* A path may hold what means something in a URI. */
    sqlite3_str_appendall(uri, "file:");
    for (; *path != '\0'; path++) {
        sqlite3_str_appendf(uri, "%%%02x", (unsigned char)*path);
    }
    sqlite3_str_appendall(uri, "?immutable=1");
    return sqlite3_str_finish(uri);
}

static int check_part(const struct backup *b)
{
    char *uri = immutable_uri(b->part), why[512];
    sqlite3 *db = NULL;
    int failed = 0;

    if (sqlite3_open_v2(uri, &db, SQLITE_OPEN_READONLY | SQLITE_OPEN_URI,
                        NULL) != SQLITE_OK) {
        failed = cli_fail("%s: %s", b->part, sqlite3_errmsg(db));
    } else if (check_file(db, why, sizeof why) != 0) {
        failed = cli_fail("the backup of %s %s", b->name, why);
    }
    sqlite3_close(db);
    sqlite3_free(uri);
    return failed;
}

static int check_checksum(const struct backup *b)
{
    if (b->held != 0 || b->done != b->size || b->found != b->checksum) {
        return cli_fail(
            "the backup of %s is incomplete or corrupt: its checksum is "
            "%016" PRIx64 ", not %016" PRIx64 ". Repeat the command",
            b->name, b->found, b->checksum);
    }
    return 0;
}

/* ---- the command --------------------------------------------------------- */

static int take(const struct call *c, struct backup *b)
{
    struct http_sink sink = {b, on_header, on_bytes};
    char path[64 + DB_NAME_MAX];
    int rv;

    snprintf(path, sizeof path, "/backup/%s", b->name);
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

    if (b->freshness_unknown) {
        fprintf(stderr,
                "marmot: warning: the backup of %s may be out of date: the "
                "node cannot reach a majority of the voters. For a current "
                "backup, ask another node with -pane\n",
                b->name);
    }
    if (!c->json) {
        fprintf(out, "%s: %s at position %s, verified, in %s%s\n", b->name,
                progress_bytes(b->size, room), b->position, file,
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

static int to_file(const struct call *c, struct backup *b, const char *file)
{
    int rv;

    if (access(file, F_OK) == 0) {
        return cli_fail("%s exists: name another file, or remove it", file);
    }
    snprintf(b->part, sizeof b->part, "%s.part", file);
    b->fd = open(b->part, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (b->fd < 0) {
        return cli_fail("%s: %s", b->part, strerror(errno));
    }
    rv = take(c, b);
    if (rv == 0 && fsync(b->fd) != 0) {
        rv = cli_fail("%s: %s", b->part, strerror(errno));
    }
    close(b->fd);
    rv = rv == 0 ? check_part(b) : rv;
    if (rv == 0 && link(b->part, file) != 0) {
        rv = cli_fail("%s: %s", file, strerror(errno));
    }
    unlink(b->part);
    return rv == 0 ? print_done(c, b, file) : rv;
}

static int back_up(const struct call *c, const char *name, const char *file)
{
    struct backup *b = calloc(1, sizeof *b);
    int rv;

    if (b == NULL) {
        return cli_fail("out of memory");
    }
    b->name = name;
    b->progress = (struct progress){.what = "backup", .name = name};
    rv =
        strcmp(file, "-") == 0 ? to_standard_output(c, b) : to_file(c, b, file);
    free(b);
    return rv;
}

/* One failure does not keep the other databases from being backed up. */
static int back_up_all(const struct call *c, const char *directory)
{
    json_t *status = http_get(c, "/status", false), *d;
    char file[PATH_MAX], room[32];
    unsigned failed = 0;
    size_t i;

    if (status == NULL) {
        return 1;
    }
    if (mkdir(directory, 0700) != 0 && errno != EEXIST) {
        json_decref(status);
        return cli_fail("cannot create %s: %s", directory, strerror(errno));
    }
    json_array_foreach(json_object_get(status, "databases"), i, d)
    {
        const char *name = show_text(d, "name", room);
        const json_t *copy = json_object_get(d, "copy");
        if (strcmp(show_text(copy, "state", room), "empty") == 0) {
            fprintf(stderr, "%s: empty, so there is nothing to back up\n",
                    name);
            continue;
        }
        snprintf(file, sizeof file, "%s/%s", directory, name);
        failed += !database_name_valid(name) || back_up(c, name, file) != 0;
    }
    json_decref(status);
    return failed == 0
               ? 0
               : cli_fail("%u of %zu databases were not backed up", failed, i);
}

int backup_command(const struct call *c)
{
    if (c->all && c->argc == 1 && strcmp(c->argv[0], "-") != 0) {
        return back_up_all(c, c->argv[0]);
    }
    if (c->all || c->argc != 2 || !database_name_valid(c->argv[0])) {
        cli_fail(
            "usage: marmot backup DB FILE, or marmot backup -all DIR (marmot "
            "list shows the names)");
        return 2;
    }
    return back_up(c, c->argv[0], c->argv[1]);
}
