/* marmot restore DB URL, and marmot restore -o FILE URL/DB.
 *
 * Both rebuild the database in a temporary file. The first then hands that file
 * to restore_file(), and the second renames it. A failure changes nothing. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "archive/timestamp.h"
#include "base/err.h"
#include "base/flags.h"
#include "base/new_file.h"
#include "base/probe.h"
#include "cli/archive.h"
#include "cli/check_file.h"

#define RUN_BYTES (1u << 20)

struct source {
    const char *url, *name; /* `name` may be NULL. */
    struct rebuild_target target;
    struct storage *storage;
    struct ltx_chain chain;
    char history[HISTORY_ID_BYTES]; /* It is "" if the URL names the files. */
    struct rebuild_result result;
};

/* ---- the temporary file -------------------------------------------------- */

/* These are static for the signal handler. SQLite may add the last two. A node
 * ignores such names in the directory of -db-dir. */
static char temporary[3][PATH_MAX + 40];

static void remove_temporary(void)
{
    for (size_t i = 0; i < 3 && temporary[0][0] != '\0'; i++) {
        unlink(temporary[i]);
    }
}

static void on_signal(int number)
{
    remove_temporary();
    signal(number, SIG_DFL);
    raise(number);
}

static int create_temporary(const char *beside)
{
    static const int signals[] = {SIGINT, SIGTERM, SIGHUP};
    const char *slash = strrchr(beside, '/');
    int len = slash == NULL ? 0 : (int)(slash - beside) + 1, fd;

    snprintf(temporary[0], PATH_MAX + 32, "%.*s.marmot-restore-XXXXXX", len,
             beside);
    fd = mkostemp(temporary[0], O_CLOEXEC);
    if (fd < 0) {
        temporary[0][0] = '\0';
        cli_fail("cannot create a file beside %s: %s", beside, strerror(errno));
        return -1;
    }
    snprintf(temporary[1], sizeof *temporary, "%.*s-wal", PATH_MAX + 32,
             temporary[0]);
    snprintf(temporary[2], sizeof *temporary, "%.*s-shm", PATH_MAX + 32,
             temporary[0]);
    for (size_t i = 0; i < sizeof signals / sizeof *signals; i++) {
        if (signal(signals[i], on_signal) == SIG_IGN) {
            signal(signals[i], SIG_IGN);
        }
    }
    return fd;
}

struct output {
    struct progress progress; /* archive_progress() needs it first. */
    int fd;
    uint32_t page_size;
    bool full;
    /* Consecutive pages are collected and written at once. */
    uint64_t offset;
    size_t len;
    uint8_t run[RUN_BYTES];
};

static int flush(struct output *o)
{
    int rv = storage_write_at(o->fd, o->run, o->len, o->offset);

    if (rv == 0 && o->full && o->len > 0) {
        /* The disk works meanwhile, so the final sync is short. */
        (void)sync_file_range(o->fd, (off_t)o->offset, (off_t)o->len,
                              SYNC_FILE_RANGE_WRITE);
    }
    o->len = 0;
    return rv;
}

static int on_begin(void *arg, bool full, uint32_t page_size, uint32_t pages)
{
    struct output *o = arg;
    int rv = flush(o);

    o->page_size = page_size;
    o->full = full;
    if (rv == 0 && ((full && ftruncate(o->fd, 0) != 0) ||
                    ftruncate(o->fd, (off_t)pages * page_size) != 0)) {
        rv = -errno;
    }
    return rv;
}

static int on_page(void *arg, uint32_t number, const uint8_t *image)
{
    struct output *o = arg;
    uint64_t offset = (uint64_t)(number - 1) * o->page_size;
    int rv = 0;

    if (o->len == RUN_BYTES || offset != o->offset + o->len) {
        rv = flush(o);
        o->offset = offset;
    }
    memcpy(o->run + o->len, image, o->page_size);
    o->len += o->page_size;
    return rv;
}

/* Litestream's files carry no checksum of the whole database. */
static int check_integrity(const struct source *s)
{
    sqlite3 *db = NULL;
    char why[512];
    int rv = sqlite3_open_v2(temporary[0], &db, SQLITE_OPEN_READONLY, NULL);

    if (rv != SQLITE_OK) {
        cli_fail("cannot open %s: %s. Nothing was changed", temporary[0],
                 sqlite3_errmsg(db));
    } else if ((rv = check_file(db, why, sizeof why)) != 0) {
        cli_fail("at txid %" PRIu64
                 ", the database in %s %s. Nothing was changed%s",
                 s->result.txid, s->storage->url, why,
                 rv == ERR_CORRUPT ? ". Try an earlier point with -at" : "");
    }
    sqlite3_close(db);
    return rv != 0;
}

static int rebuild_beside(struct source *s, const char *beside, bool durable)
{
    struct output *o = calloc(1, sizeof *o);
    const struct rebuild_sink sink = {o, on_begin, on_page, archive_progress};
    int rv;

    if (o == NULL || (o->fd = create_temporary(beside)) < 0) {
        free(o);
        return 1;
    }
    o->progress = (struct progress){.what = "download", .name = s->url};
    rv = rebuild(&s->chain, &s->target, &sink, &s->result);
    progress_end(&o->progress);
    if (rv != 0) {
        rv = cli_fail("%s. Nothing was changed", s->storage->why);
    } else if ((rv = flush(o)) != 0 || (durable && fsync(o->fd) != 0)) {
        rv = cli_fail("cannot write beside %s: %s. Nothing was changed", beside,
                      err_str(rv != 0 ? rv : -errno));
    }
    close(o->fd);
    free(o);
    if (rv == 0 && s->result.skipped[0] != '\0') {
        cli_fail(
            "warning: %s/%s is corrupt or missing; other files replaced it",
            s->storage->url, s->result.skipped);
    }
    if (rv == 0 && s->target.kind == REBUILD_TXID && s->chain.is_ours &&
        s->result.txid < s->target.txid) {
        cli_fail("warning: the archive has no state at txid %" PRIu64
                 "; using the last one before it, txid %" PRIu64,
                 s->target.txid, s->result.txid);
    }
    return rv == 0 && !s->chain.is_ours ? check_integrity(s) : rv;
}

/* ---- what to restore ----------------------------------------------------- */

/* Litestream prints a txid as 16 hex digits. */
static bool parse_txid(const char *text, uint64_t *out)
{
    if (text[0] == '0' && history_id_valid(text)) {
        *out = strtoull(text, NULL, 16);
        return true;
    }
    return flags_number(text, 0, INT64_MAX, out);
}

static int parse_target(const struct call *c, struct rebuild_target *out)
{
    const struct archive_call *a = &c->archive;
    char when[TIMESTAMP_BYTES], zone[TIMESTAMP_BYTES];
    bool local = false;

    out->kind = a->at != NULL     ? REBUILD_TIME
                : a->txid != NULL ? REBUILD_TXID
                                  : REBUILD_NEWEST;
    if (a->at != NULL && a->txid != NULL) {
        cli_fail("give either -at or -txid");
    } else if (a->txid != NULL && !parse_txid(a->txid, &out->txid)) {
        cli_fail("-txid %s: must be a number", a->txid);
    } else if (a->at != NULL && !timestamp_parse(a->at, timestamp_now(),
                                                 &out->time_ms, &local)) {
        cli_fail(
            "-at %s: not a valid time. Write '2026-12-15 14:05', "
            "2026-12-15T14:05:00Z or '10 minutes ago'",
            a->at);
    } else {
        if (a->at != NULL) {
            fprintf(stderr, "marmot: -at '%s' is %s%s%s\n", a->at,
                    timestamp_local(out->time_ms, when),
                    local ? ", assuming the local time zone " : "",
                    local ? timestamp_zone(out->time_ms, zone) : "");
        }
        return 0;
    }
    return 2;
}

/* Sets *fits if the loaded history has begun by the time of the target. */
static int history_fits(struct source *s, bool *fits)
{
    struct ltx_chain *c = &s->chain;
    size_t first = 0, last;
    int rv = 0;

    *fits = c->count > 0;
    if (s->target.kind == REBUILD_TIME &&
        plan_next_range(c->files, c->count, &first, &last)) {
        rv = ltx_chain_read_time(c, &c->files[first]);
        *fits = c->files[first].time_ms <= s->target.time_ms;
    }
    return rv;
}

/* Takes the wanted history, or else the newest that fits, or else the oldest.
 */
static int choose_history(struct source *s, const char *directory,
                          const struct histories *all, const char *wanted)
{
    bool fits = false;

    for (size_t i = 0; i < all->count && !fits; i++) {
        if (wanted != NULL && strcmp(wanted, all->list[i].id) != 0) {
            continue;
        }
        memcpy(s->history, all->list[i].id, sizeof s->history);
        ltx_chain_close(&s->chain);
        if (archive_load_history(s->storage, directory, s->history,
                                 &s->chain) != 0 ||
            history_fits(s, &fits) != 0) {
            return cli_fail("%s", s->storage->why);
        }
    }
    if (s->history[0] == '\0') {
        return cli_fail("%s has no history %s. `marmot history` lists them",
                        s->storage->url, wanted);
    }
    if (all->count > 1 && wanted == NULL) {
        fprintf(stderr,
                "marmot: using history %s, one of %zu; -history selects "
                "another\n",
                s->history, all->count);
    }
    return 0;
}

static int find_source(const struct call *c, struct source *s)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct histories all = {0};
    int rv = archive_open(c, s->url, &s->storage);

    rv = rv == 0 ? archive_histories(s->storage, s->name, directory, &all) : rv;
    if (rv == 0 && (all.count > 0 || c->archive.history != NULL)) {
        rv = choose_history(s, directory, &all, c->archive.history);
    } else if (rv == 0) {
        ltx_chain_init(&s->chain, s->storage, "");
        if (ltx_chain_load(&s->chain) != 0) {
            rv = cli_fail("%s", s->storage->why);
        } else if (s->chain.count == 0) {
            rv = cli_fail(
                "%s has no archive of %s. `marmot history` lists the databases",
                s->storage->url,
                s->name != NULL ? s->name
                                : "a single database; add the database's name "
                                  "to the URL");
        }
    }
    free(all.list);
    return rv;
}

/* ---- the two commands ---------------------------------------------------- */

static json_t *describe(const struct source *s, char *label, size_t size)
{
    char when[TIMESTAMP_BYTES];

    snprintf(label, size, "%s as of %s (txid %" PRIu64 ")", s->storage->url,
             timestamp_local(s->result.time_ms, when), s->result.txid);
    return json_pack("{s:s?, s:I, s:s, s:o}", "history",
                     s->history[0] != '\0' ? s->history : NULL, "txid",
                     (json_int_t)s->result.txid, "time",
                     timestamp_utc(s->result.time_ms, when), "checksum",
                     json_sprintf("%016" PRIx64, s->result.checksum));
}

/* SQLite would apply a leftover -wal or -journal to the new file. */
static int check_unused(const char *file)
{
    static const char *const suffixes[] = {"", "-wal", "-journal"};
    char path[PATH_MAX + 16];

    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        int rv;
        snprintf(path, sizeof path, "%s%s", file, suffixes[i]);
        rv = probe_path(path);
        if (rv != 0 && rv != ERR_NOT_FOUND) {
            return cli_fail("cannot use %s: %s", path, err_str(rv));
        }
        if (rv == 0) {
            return cli_fail("%s exists. Remove it, or give -o another file",
                            path);
        }
    }
    return 0;
}

static int restore_to_file(const struct call *c, struct source *s)
{
    const char *file = c->archive.output;
    char label[STORAGE_URL_BYTES + 128];
    json_t *answer;
    int rv = check_unused(file);

    rv = rv == 0 ? find_source(c, s) : rv;
    rv = rv == 0 ? rebuild_beside(s, file, true) : rv;
    if (rv != 0) {
        return rv;
    }
    if (renameat2(AT_FDCWD, temporary[0], AT_FDCWD, file, RENAME_NOREPLACE) !=
            0 &&
        link(temporary[0], file) != 0) {
        return cli_fail("cannot create %s: %s", file, strerror(errno));
    }
    (void)folder_sync_of(file);
    answer = describe(s, label, sizeof label);
    json_object_set_new(answer, "file", json_string(file));
    if (c->json) {
        show_json(answer);
    } else {
        printf("%s: has the content of %s\n", file, label);
    }
    json_decref(answer);
    return 0;
}

static int locate(const struct call *c, const char *name, char path[PATH_MAX])
{
    json_t *status = http_status_of(c, name);
    const json_t *d = status_database(status, name);
    char room[32];

    snprintf(path, PATH_MAX, "%s", d != NULL ? show_text(d, "path", room) : "");
    if (status != NULL && path[0] == '\0') {
        cli_fail(
            "the node at %s has no database %s. To bring back a dropped "
            "database, restore it to a file with -o, and import that file",
            c->pane, name);
    }
    json_decref(status);
    return path[0] == '\0';
}

/* Returns the txid that undoes the restore, or -1. A failure is not an error,
 * because restore_file() also saves the previous content. */
static int64_t archive_present(const struct call *c, const struct source *s)
{
    struct call quiet = *c;
    const json_t *archived;
    json_t *answer;
    int64_t txid = -1;
    char room[32];

    quiet.quiet = true;
    answer = archive_now(&quiet, s->name, false);
    archived = json_object_get(answer, "archive");
    if (answer != NULL && s->history[0] != '\0' &&
        strcmp(show_text(archived, "history", room), s->history) == 0) {
        txid = (int64_t)show_number(archived, "txid");
    }
    json_decref(answer);
    return txid;
}

static int restore_to_node(const struct call *c, struct source *s)
{
    char path[PATH_MAX], label[STORAGE_URL_BYTES + 128];
    int64_t undo;
    json_t *more;
    int rv = locate(c, s->name, path);

    if (rv == 0 && s->target.kind != REBUILD_NEWEST) {
        (void)archive_present(c, s); /* The target may be very recent. */
    }
    rv = rv == 0 ? find_source(c, s) : rv;
    rv = rv == 0 ? rebuild_beside(s, path, false) : rv;
    if (rv != 0) {
        return rv;
    }
    undo = archive_present(c, s);
    more = describe(s, label, sizeof label);
    json_object_set_new(more, "undo_txid",
                        undo < 0 ? json_null() : json_integer(undo));
    rv = restore_file(c, s->name, temporary[0], label, more);
    if (rv == 0 && undo >= 0 && !c->json) {
        printf("%s: to undo this, run: marmot restore %s %s -txid %" PRId64
               "\n",
               s->name, s->name, s->storage->url, undo);
    }
    json_decref(more);
    return rv;
}

bool restore_is_from_archive(const struct call *c)
{
    const struct archive_call *a = &c->archive;

    return a->output != NULL || a->at != NULL || a->txid != NULL ||
           a->history != NULL || (c->argc == 2 && storage_is_url(c->argv[1]));
}

int restore_from_archive(const struct call *c)
{
    bool to_file = c->archive.output != NULL;
    struct source s = {.url = NULL};
    int rv;

    if (c->argc != (to_file ? 1 : 2) ||
        (to_file && strlen(c->archive.output) >= PATH_MAX)) {
        cli_fail(
            "usage: marmot restore DB URL, or marmot restore -o FILE URL/DB; "
            "both take -at TIME or -txid N");
        return 2;
    }
    s.url = c->argv[c->argc - 1];
    s.name = to_file ? NULL : c->argv[0];
    rv = parse_target(c, &s.target);
    if (rv == 0) {
        rv = to_file ? restore_to_file(c, &s) : restore_to_node(c, &s);
    }
    remove_temporary();
    ltx_chain_close(&s.chain);
    storage_close(s.storage);
    return rv;
}
