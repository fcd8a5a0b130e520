/* Backups over the control pane: one consistent read of a database under live
 * writers, as images are sent (image_send.c), but to a file of the asker's
 * choice and at the pace of its connection.
 *
 * A failure is kept until it is asked for. */
#include "node/transfer/backup.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "node/copy/consistent_read.h"
#include "node/copy/known_positions.h"
#include "node/core/catalog.h"
#include "node/node.h"
#include "node/transfer/transfers.h"

#define BACKUPS_MAX 4u /* per node: each holds a read mark */
#define CHUNK_BYTES 1048576u

struct pane_backup {
    struct consistent_read read;
    struct pane_backup_head head;
    void (*wake)(void *arg);
    void *arg;
    bool ended;  /* The read has been closed. */
    bool closed; /* The pane has closed the backup. */
    int rv;
    /* the chunk at hand */
    uint32_t next, count; /* pages */
    uint8_t *bytes;
    size_t len, at;
};

static struct pane_backup *backup_of(struct consistent_read *r)
{
    return LIST_ENTRY(r, struct pane_backup, read);
}

static void backup_free(struct pane_backup *b)
{
    b->read.node->transfers->n_backups--;
    free(b->bytes);
    free(b);
}

static void on_closed(struct consistent_read *r, int rv)
{
    struct pane_backup *b = backup_of(r);

    if (b->closed) {
        backup_free(b);
        return;
    }
    b->ended = true;
    b->rv = rv;
    b->wake(b->arg);
}

static void on_opened(struct consistent_read *r)
{
    struct pane_backup *b = backup_of(r);

    b->head = (struct pane_backup_head){.page_size = r->page_size,
                                        .pages = r->version.pages,
                                        .txid = r->version.position.txid,
                                        .hash = r->version.position.hash,
                                        .checksum = r->version.checksum};
    log_info("backup", "db=%s txid=%" PRIu64 " pages=%u", r->db->name,
             b->head.txid, b->head.pages);
    b->wake(b->arg);
}

/* ---- what the pane calls ------------------------------------------------- */

/* A node that has restarted without a majority may hold the last copy. */
static bool is_survivor(const struct database *db)
{
    return copy_awaits_log(db) &&
           !db->env->quorum_fresh(db->env->data, db->group);
}

static int check(struct node *n, const char *name, char *why, size_t size)
{
    const struct database *db = catalog_find(n, name);
    const char *obstacle;
    struct db_version version;

    if (db == NULL) {
        return catalog_report_unknown(n, "this node", name, why, size);
    }
    if (is_survivor(db) && !known_positions_identify(n, db, &version)) {
        snprintf(why, size,
                 "the file of database %s matches no state in this node's log, "
                 "and no majority can verify it. "
                 "Ask another node, or stop this node and copy the file with "
                 "its -wal",
                 name);
        return ERR_BUSY;
    }
    obstacle = n->stopping       ? "being closed"
               : is_survivor(db) ? NULL
                                 : database_why_no_snapshot(db);
    if (obstacle != NULL) {
        snprintf(why, size, "database %s is %s: try again later", name,
                 obstacle);
        return ERR_BUSY;
    }
    if (n->transfers->n_backups >= BACKUPS_MAX) {
        snprintf(why, size, "the limit of %u concurrent backups is reached",
                 BACKUPS_MAX);
        return ERR_BUSY;
    }
    return 0;
}

int backup_open(struct node *n, const char *name, void (*wake)(void *arg),
                void *arg, struct pane_backup **out, char *why, size_t size)
{
    int rv = check(n, name, why, size);
    struct pane_backup *b;

    if (rv != 0) {
        return rv;
    }
    b = calloc(1, sizeof *b);
    if (b == NULL || (b->bytes = malloc(CHUNK_BYTES)) == NULL) {
        free(b);
        snprintf(why, size, "out of memory");
        return -ENOMEM;
    }

    b->wake = wake;
    b->arg = arg;

    b->next = 1;
    b->read.opened = on_opened;
    b->read.closed = on_closed;
    b->read.awaits_job = true;
    b->read.beside_writer = true;
    b->read.before_log = is_survivor(catalog_find(n, name));
    n->transfers->n_backups++;
    consistent_read_begin(n, catalog_find(n, name), &b->read);
    *out = b;
    return 0;
}

int backup_head(struct pane_backup *b, struct pane_backup_head *out)
{
    const struct database *db = b->read.db;

    if (b->rv != 0) {
        return b->rv;
    }
    if (b->read.reader == NULL) {
        return ERR_BUSY;
    }
    *out = b->head;
    out->freshness_unknown =
        b->read.before_log || !db->env->quorum_fresh(db->env->data, db->group);
    return 0;
}

static int run_chunk(struct consistent_read *r)
{
    struct pane_backup *b = backup_of(r);

    return page_reader_run(r->reader, b->next, b->count, b->bytes);
}

static void chunk_done(struct consistent_read *r, int rv)
{
    struct pane_backup *b = backup_of(r);

    b->rv = rv;
    b->next += b->count;
    b->len = (size_t)b->count * b->head.page_size;
    b->at = 0;
    if (rv != 0) {
        log_warn("backup_failed", "db=%s why=\"%s\"", r->db->name, err_str(rv));
    }
    b->wake(b->arg);
}

static int read_more(struct pane_backup *b)
{
    uint32_t left = b->head.pages - b->next + 1;

    if (left == 0) {
        return ERR_NOT_FOUND;
    }
    b->count = CHUNK_BYTES / b->head.page_size;
    b->count = b->count < left ? b->count : left;
    consistent_read_run(&b->read, run_chunk, chunk_done);
    return 0;
}

long backup_read(struct pane_backup *b, void *out, size_t max)
{
    size_t len = b->len - b->at;

    if (b->read.working) {
        return 0;
    }
    if (b->rv != 0 || b->read.reader == NULL) {
        return b->rv != 0 ? b->rv : ERR_CLOSED;
    }
    if (len == 0) {
        return read_more(b);
    }
    len = len < max ? len : max;
    memcpy(out, b->bytes + b->at, len);
    b->at += len;
    return (long)len;
}

void backup_close(struct pane_backup *b)
{
    b->closed = true;
    if (b->ended) {
        backup_free(b);
    } else {
        consistent_read_end(&b->read);
    }
}
