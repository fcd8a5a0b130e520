/* Keeps the list of this node's parts files, and writes each on the pool. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/listing.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "base/path.h"
#include "node/core/catalog.h"
#include "node/core/send.h"
#include "node/core/work.h"
#include "node/large/large_internal.h"

#define ASK_BYTES_FIRST (256u << 10)

struct chunk {
    struct list link;
    struct payload *bytes;
    bool is_part;
};

struct write_job {
    uv_work_t work;
    struct large_txn *txn;
    struct list chunks;
    uint64_t received; /* This is the count of the last chunk. */
    bool finishes;
    /* This disk must have `apply_bytes` free, unless the path is empty. */
    char db_directory[PATH_MAX];
    uint64_t apply_bytes;
    bool lacks_space;
    int rv;
};

/* ---- the list ------------------------------------------------------------ */

struct large_txn *large_new(struct node *n, const struct parts_id *id)
{
    struct large_txn *t = must_alloc(sizeof *t);

    t->node = n;
    t->file.directory = n->options->raft_path;
    t->file.id = *id;
    t->has_file = true;
    t->used_us = large_now(t);
    t->source.ask_bytes = ASK_BYTES_FIRST;
    list_init(&t->queue);
    list_push(&n->large_txns, &t->link);
    return t;
}

struct large_txn *large_find(const struct node *n, const struct parts_id *id)
{
    for (struct list *l = n->large_txns.next; l != &n->large_txns;
         l = l->next) {
        struct large_txn *t = LIST_ENTRY(l, struct large_txn, link);

        if (parts_id_equal(&t->file.id, id)) {
            return t;
        }
    }
    return NULL;
}

static void free_chunks(struct list *chunks)
{
    struct list *l;

    while ((l = list_pop(chunks)) != NULL) {
        struct chunk *c = LIST_ENTRY(l, struct chunk, link);

        payload_unref(c->bytes);
        free(c);
    }
}

void large_free(struct large_txn *t)
{
    if (t->mapping != NULL) {
        payload_unref(t->mapping);
    }
    free_chunks(&t->queue);
    list_remove(&t->link);
    free(t);
}

void large_start(struct node *n)
{
    struct parts_id id;
    bool is_complete;
    struct stat st;

    for_each_entry (e, n->options->raft_path, NULL) {
        if (!parts_file_parse_name(e.name, &id, &is_complete)) {
            continue;
        }
        if (!is_complete) {
            (void)unlinkat(e.fd, e.name, 0);
        } else if (fstatat(e.fd, e.name, &st, 0) == 0) {
            struct large_txn *t = large_new(n, &id);

            t->state = PARTS_COMPLETE;
            t->is_sealed = true;
            t->bytes = (uint64_t)st.st_size;
        }
    }
}

void large_close(struct node *n)
{
    while (!list_empty(&n->large_txns)) {
        large_free(LIST_ENTRY(n->large_txns.next, struct large_txn, link));
    }
}

void large_wake(const struct large_txn *t)
{
    struct database *db = catalog_find_uuid(t->node, &t->file.id.db);

    if (db != NULL) {
        db_wake(db);
    }
}

static const struct pending *find_pending(const struct database *db,
                                          const struct parts_id *id)
{
    for (const struct list *l = db->copy.pending.next; l != &db->copy.pending;
         l = l->next) {
        const struct pending *p = LIST_ENTRY(l, struct pending, link);

        if (parts_id_equal(&p->large.id, id)) {
            return p;
        }
    }
    return NULL;
}

/* A dropped database has no id, but takes its last commits before it is saved.
 */
const struct pending *large_pending(const struct node *n,
                                    const struct parts_id *id,
                                    struct database **owner)
{
    const struct pending *p = NULL;

    *owner = catalog_find_uuid(n, &id->db);
    if (*owner != NULL) {
        return find_pending(*owner, id);
    }
    for_each_active (db, n) {
        if (p == NULL && copy_is_leaving(db)) {
            p = find_pending(db, id);
            *owner = db;
        }
    }
    return p;
}

/* ---- messages ------------------------------------------------------------ */

static void send_message(const struct large_txn *t, uint64_t to,
                         const struct parts_message *m)
{
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    if (parts_message_encode(m, &out) == 0) {
        send_to_node(t->node, to, MESSAGE_EXTENSION, 0, &out);
    }
    buf_close(&out);
}

void large_report(const struct large_txn *t)
{
    struct parts_message m = {.kind = PARTS_REPORT,
                              .id = t->file.id,
                              .offset = t->bytes,
                              .state = t->state,
                              .is_proposer = t->proposer != NULL,
                              .lacks_space = t->lacks_space,
                              .apply_bytes = t->apply_bytes};

    if (t->is_sealed && t->stored == t->received) {
        m.size = t->bytes;
    }
    send_message(t, ALL_PEERS, &m);
}

void large_ask(struct large_txn *t)
{
    struct parts_message m = {
        .kind = PARTS_ASK, .id = t->file.id, .offset = t->received};

    if (t->state == PARTS_WRITING && t->source.asked_us == 0 &&
        t->received < t->source.bytes &&
        t->received - t->stored < QUEUE_BYTES_MAX) {
        m.size = MIN(t->source.ask_bytes, t->source.bytes - t->received);
        t->source.asked_us = large_now(t);
        send_message(t, t->source.node, &m);
    }
}

/* ---- ending -------------------------------------------------------------- */

/* The last close frees the blocks, which can take seconds. */
static void delete_path(const struct large_txn *t, bool is_complete)
{
    char path[PARTS_PATH_BYTES];
    int fd = open(parts_file_path(&t->file, is_complete, path),
                  O_RDONLY | O_CLOEXEC);

    (void)unlink(path);
    if (fd >= 0) {
        work_close(t->node->loop, fd);
    }
}

bool large_delete_file(struct large_txn *t)
{
    if (t->jobs > 0 || (t->mapping != NULL && t->mapping->count > 1) ||
        !large_may_work(t->node)) {
        return false;
    }
    if (t->mapping != NULL) {
        payload_unref(t->mapping);
        t->mapping = NULL;
    }
    if (t->has_file) {
        delete_path(t, false);
        delete_path(t, true);
        t->has_file = false;
    }
    return true;
}

static void end(struct large_txn *t, enum parts_state state)
{
    t->state = state;
    t->bytes = 0;
    t->stored = t->received;
    t->used_us = large_now(t);
    free_chunks(&t->queue);
    if (large_may_work(t->node)) {
        large_report(t);
        large_wake(t);
    }
}

void large_abort(struct large_txn *t)
{
    end(t, PARTS_ABORTED);
}

void large_fail(struct large_txn *t, int error)
{
    char path[PARTS_PATH_BYTES];

    log_warn("parts_failed",
             "path=%s why=\"%s: this node cannot store a large transaction, "
             "which %s. Check the disk and its free space\"",
             parts_file_path(&t->file, true, path), err_str(error),
             t->proposer != NULL ? "therefore fails" : "needs a majority");
    t->error = error;
    end(t, PARTS_FAILED);
}

/* ---- writing ------------------------------------------------------------- */

static void run_write(uv_work_t *work)
{
    struct write_job *j = work->data;
    struct statvfs fs;

    for (const struct list *l = j->chunks.next; j->rv == 0 && l != &j->chunks;
         l = l->next) {
        const struct chunk *c = LIST_ENTRY(l, struct chunk, link);

        j->rv = parts_file_append(&j->txn->file,
                                  piece_of(c->bytes->bytes, c->bytes->len),
                                  c->is_part);
    }
    if (j->rv == 0 && j->finishes) {
        j->rv = parts_file_finish(&j->txn->file);
        j->lacks_space = j->db_directory[0] != '\0' &&
                         statvfs(j->db_directory, &fs) == 0 &&
                         fs.f_blocks != 0 &&
                         (uint64_t)fs.f_bavail * fs.f_frsize < j->apply_bytes;
    }
}

static void write_next(struct large_txn *t);

static void take_result(struct large_txn *t, const struct write_job *j)
{
    t->stored = j->received;
    t->bytes = t->file.end;
    if (j->lacks_space) {
        log_warn("parts_failed",
                 "path=%s why=\"a large transaction needs %" PRIu64
                 " MB on this disk. It fails unless a majority has that "
                 "space\"",
                 j->db_directory, j->apply_bytes / 1000000u);
    }
    if (j->finishes) {
        t->state = PARTS_COMPLETE;
        t->lacks_space = j->lacks_space;
        FAILPOINT("parts.complete");
    }
    if (t->proposer != NULL) {
        t->proposer->advanced_us = large_now(t);
    }
    if (t->proposer != NULL || j->finishes) {
        large_report(t);
        large_wake(t);
    }
    large_ask(t);
}

static void write_done(uv_work_t *work, int status)
{
    struct write_job *j = work->data;
    struct large_txn *t = j->txn;

    (void)status;
    t->jobs--;
    t->is_writing = false;
    if (t->state == PARTS_WRITING && large_may_work(t->node)) {
        if (j->rv != 0) {
            large_fail(t, j->rv);
        } else {
            take_result(t, j);
            write_next(t);
        }
    }
    free_chunks(&j->chunks);
    free(j);
}

/* The sync has a job of its own, so that peers get the last bytes meanwhile. */
static void write_next(struct large_txn *t)
{
    const struct database *db;
    struct write_job *j;
    struct list *l;

    if (t->is_writing || t->state != PARTS_WRITING ||
        (list_empty(&t->queue) && !t->is_sealed) || !large_may_work(t->node)) {
        return;
    }
    j = must_alloc(sizeof *j);
    j->work.data = j;
    j->txn = t;
    j->received = t->received;
    j->finishes = list_empty(&t->queue);
    j->apply_bytes = t->apply_bytes;
    list_init(&j->chunks);
    while ((l = list_pop(&t->queue)) != NULL) {
        list_push(&j->chunks, l);
    }
    db = catalog_find_uuid(t->node, &t->file.id.db);
    if (db != NULL && t->proposer == NULL) { /* A proposer has the pages. */
        (void)path_directory(db->path, j->db_directory);
    }
    t->is_writing = true;
    t->jobs++;
    work_queue(t->node->loop, &j->work, run_write, write_done);
}

void large_append(struct large_txn *t, struct payload *bytes, bool is_part)
{
    struct chunk *c;

    if (t->state != PARTS_WRITING) {
        payload_unref(bytes);
        return;
    }
    c = must_alloc(sizeof *c);
    c->bytes = bytes;
    c->is_part = is_part;
    list_push(&t->queue, &c->link);
    t->received += bytes->len;
    write_next(t);
}

void large_seal(struct large_txn *t)
{
    t->is_sealed = true;
    write_next(t);
}
