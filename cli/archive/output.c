/* The last stage of a restore from an archive. The selected files are applied
 * to a temporary file (archive/rebuild.h), so a failed download leaves the
 * destination unchanged. The result then goes to one of two places:
 *
 * - With -o, the file is synced and given its final name. A database from
 *   Litestream must first pass an integrity check, because its files have no
 *   checksum of the whole database.
 * - Otherwise restore_run() imports the file into the cluster. Before that, the
 *   node is asked to archive the database's present state, so that the command
 *   can print the txid that undoes the restore. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "archive/timestamp.h"
#include "base/err.h"
#include "base/file_io.h"
#include "base/json_fields.h"
#include "base/new_file.h"
#include "cli/archive/internal.h"
#include "cli/restore.h"
#include "cli/scratch.h"
#include "import/acting.h"
#include "import/check_file.h"
#include "import/named_file.h"

#define RUN_BYTES (1u << 20)

/* ---- the temporary file -------------------------------------------------- */

struct output {
    struct progress progress; /* archive_progress() needs it first. */
    int fd;
    uint32_t page_size;
    bool full;
    bool durable; /* The file is synced at the end. */
    /* Consecutive pages are collected and written at once. */
    uint64_t offset;
    size_t len;
    uint8_t run[RUN_BYTES];
};

static int flush(struct output *o)
{
    int rv = storage_write_at(o->fd, o->run, o->len, o->offset);

    if (rv == 0 && o->durable && o->full && o->len > 0) {
        /* The disk works meanwhile, so the final sync is short. */
        (void)sync_file_range(o->fd, (off_t)o->offset, (off_t)o->len,
                              SYNC_FILE_RANGE_WRITE);
    }
    o->len = 0;
    return rv;
}

static int on_begin(void *arg, const struct ltx_header *file)
{
    struct output *o = arg;
    bool full = file->first == 1;
    bool restarts = full && o->page_size != 0;
    int rv = flush(o);

    o->page_size = file->page_size;
    o->full = full;
    if (rv == 0 &&
        ((restarts && ftruncate(o->fd, 0) != 0) ||
         ftruncate(o->fd, (off_t)file->pages * file->page_size) != 0)) {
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
    char why[512];
    int rv = check_path(s->temporary, why, sizeof why);

    if (rv != 0) {
        cli_fail("at txid %" PRIu64
                 ", the database in %s %s. Nothing was changed%s",
                 s->result.txid, s->from.storage->url, why,
                 rv == ERR_CORRUPT ? ". Try an earlier point with -at" : "");
    }
    return rv != 0;
}

static void warn_of_result(const struct source *s)
{
    char when[TIMESTAMP_BYTES];

    if (s->result.skipped[0] != '\0') {
        cli_fail(
            "warning: %s/%s is corrupt or missing; other files replaced it",
            s->from.storage->url, s->result.skipped);
    }
    if (s->from.target.kind == REBUILD_TXID && s->from.chain.is_ours &&
        s->result.txid < s->from.target.txid) {
        cli_fail("warning: the archive has no state at txid %" PRIu64
                 "; using the last one before it, txid %" PRIu64,
                 s->from.target.txid, s->result.txid);
    }
    if (s->result.time_is_uncertain) {
        cli_fail(
            "warning: a node's clock was wrong, so two states fit that time; "
            "using txid %" PRIu64
            ". For the other, use -history %s -txid %" PRIu64,
            s->result.txid, s->from.history.id, s->result.other_txid);
    }
    if (s->from.target.kind == REBUILD_NEWEST &&
        s->from.chain.end.missing_ms != 0) {
        cli_fail(
            "warning: the archive lacks the commits of %s from %s on. If the "
            "database "
            "was dropped, its hosts have them in PATH.dropped-TIME",
            s->name != NULL ? s->name : s->url,
            timestamp_local(s->from.chain.end.missing_ms, when));
    }
}

/* Takes `fd`, the result of scratch_create() for s->temporary. */
static int rebuild_into(struct source *s, int fd, const char *beside,
                        bool durable)
{
    struct output *o = fd < 0 ? NULL : calloc(1, sizeof *o);
    const struct rebuild_sink sink = {o, on_begin, on_page, archive_progress};
    int rv;

    if (o == NULL) {
        close_if_open(fd);
        return cli_fail("cannot create a file beside %s: %s", beside,
                        err_str(fd < 0 ? fd : -ENOMEM));
    }
    o->fd = fd;
    o->durable = durable;
    o->progress = (struct progress){.what = "download", .name = s->url};
    rv = rebuild(&s->from.chain, &s->from.target, &sink, &s->result);
    progress_end(&o->progress);
    if (rv != 0) {
        rv = cli_fail("%s: %s. Nothing was changed",
                      s->name != NULL ? s->name : s->url, s->from.storage->why);
    } else if ((rv = flush(o)) != 0 || (durable && fsync(o->fd) != 0)) {
        rv = cli_fail("cannot write beside %s: %s. Nothing was changed", beside,
                      err_str(rv != 0 ? rv : -errno));
    }
    close(o->fd);
    free(o);
    if (rv == 0) {
        warn_of_result(s);
    }
    return rv;
}

/* ---- its destination ----------------------------------------------------- */

static json_t *describe(const struct source *s, char *label, size_t size)
{
    char when[TIMESTAMP_BYTES];

    snprintf(label, size, "%s as of %s (txid %" PRIu64 ")", s->url,
             timestamp_local(s->result.time_ms, when), s->result.txid);
    return json_pack("{s:s?, s:I, s:s, s:o}", "history",
                     s->from.history.id[0] != '\0' ? s->from.history.id : NULL,
                     "txid", (json_int_t)s->result.txid, "time",
                     timestamp_utc(s->result.time_ms, when), "checksum",
                     json_sprintf("%016" PRIx64, s->result.checksum));
}

static int rebuild_as(struct source *s, const char *file)
{
    struct pinned_file pinned;
    int rv = named_file_pin(&pinned, file);
    int fd = rv == 0 ? scratch_create(pinned.path, s->temporary) : rv;

    rv = rebuild_into(s, fd, file, true);
    rv = rv == 0 && !s->from.chain.is_ours ? check_integrity(s) : rv;
    if (rv == 0 && (rv = file_publish(s->temporary, pinned.path)) != 0) {
        rv = cli_fail("cannot create %s: %s", file, err_str(rv));
    }
    scratch_remove(s->temporary);
    named_file_unpin(&pinned);
    return rv;
}

int archive_write_file(const struct call *c, struct source *s, const char *file)
{
    char label[STORAGE_URL_BYTES + 128];
    json_t *answer;

    if (rebuild_as(s, file) != 0) {
        return 1;
    }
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

const char *archive_history_in(const json_t *holder)
{
    return field_text(json_object_get(holder, "archive"), "history");
}

/* Archives the present state, and sets the live history. Returns the txid, or
 * -1. A failure is not an error, because restore_run() also saves the content.
 */
static int64_t archive_present(const struct call *c, struct source *s)
{
    struct call quiet = *c;
    json_t *answer;
    int64_t txid = -1;

    quiet.quiet = true;
    answer = archive_now(&quiet, s->name, false);
    if (answer != NULL) {
        snprintf(s->from.live, sizeof s->from.live, "%s",
                 archive_history_in(answer));
        txid = (int64_t)show_number(json_object_get(answer, "archive"), "txid");
    }
    json_decref(answer);
    return txid;
}

void archive_note_live(const struct call *c, struct source *s,
                       const json_t *database)
{
    snprintf(s->from.live, sizeof s->from.live, "%s",
             archive_history_in(database));
    if (json_is_object(json_object_get(database, "archive")) &&
        !status_has_no_pages(database) &&
        s->from.target.kind != REBUILD_NEWEST && archive_present(c, s) < 0) {
        cli_fail(
            "warning: the node cannot archive %s now, so the archive may "
            "lack its latest commits. marmot status shows the cause",
            s->name);
    }
}

int archive_replace_live(const struct call *c, struct source *s,
                         const char *beside, const char *relative_path)
{
    char label[STORAGE_URL_BYTES + 128];
    const struct file_access *access = &s->from.history.access;
    /* Another owner than the node needs the access of the group. */
    uint32_t mode = access->owner[0] == '\0' ? access->mode : 0;
    int64_t undo;
    json_t *more;
    int fd, rv;

    if (!restore_act_as_node(c, beside)) {
        return 1;
    }
    fd = scratch_create(beside, s->temporary);
    acting_end();
    rv = rebuild_into(s, fd, beside, false);
    if (rv != 0) {
        return rv;
    }
    undo = archive_present(c, s);
    if (!s->from.has_live && strcmp(s->from.live, s->from.history.id) != 0) {
        undo = -1; /* The node may write to another archive. */
    }
    more = describe(s, label, sizeof label);
    json_object_set_new(more, "undo_txid",
                        undo < 0 ? json_null() : json_integer(undo));
    rv =
        restore_run(c, &(struct restore_request){.name = s->name,
                                                 .relative_path = relative_path,
                                                 .mode = mode,
                                                 .file = s->temporary,
                                                 .is_scratch = true,
                                                 .label = label,
                                                 .more = more});
    if (rv == 0 && undo >= 0 && !c->json) {
        printf("%s: to undo this, run: marmot restore %s %s -txid %" PRId64
               "%s%s\n",
               s->name, s->name, s->from.storage->url, undo,
               s->from.choice != NULL ? " -history " : "",
               s->from.choice != NULL ? s->from.live : "");
    }
    json_decref(more);
    return rv;
}
