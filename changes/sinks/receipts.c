#include "changes/sinks/receipts.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define RECORD_BYTES 256 /* A record never spans two disk sectors. */
/* A server has long synced a message of this age, so its record is reused. */
#define REUSE_S 86400

static_assert(DB_NAME_MAX == 128, "parse() and RECORD_BYTES depend on it");

static struct receipt *append(struct receipts *r)
{
    struct receipt *all = realloc(r->all, (r->n + 1) * sizeof *all);

    if (all == NULL) {
        return NULL;
    }
    r->all = all;
    return &all[r->n++];
}

static struct receipt parse(const char *record)
{
    struct receipt one;
    int fields = sscanf(
        record, "%128s %16s %" SCNu64 " %" SCNu64 " %" SCNx64 " %" SCNd64,
        one.db, one.history, &one.txid, &one.sequence, &one.hash, &one.time);

    return fields == 6 ? one : (struct receipt){0};
}

int receipts_open(struct receipts *r, const char *path)
{
    char record[RECORD_BYTES + 1] = "";
    ssize_t len;

    *r = (struct receipts){.fd = -1};
    if (path == NULL) {
        return 0;
    }
    r->fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (r->fd < 0) {
        return -errno;
    }
    while ((len = read(r->fd, record, RECORD_BYTES)) == RECORD_BYTES) {
        struct receipt *one = append(r);
        if (one == NULL) {
            return -ENOMEM;
        }
        *one = parse(record);
    }
    return len < 0 ? -errno : 0;
}

struct receipt *receipts_find(struct receipts *r, const char *db)
{
    for (size_t i = 0; i < r->n; i++) {
        size_t at = (r->recent + i) % r->n;
        if (strcmp(r->all[at].db, db) == 0) {
            r->recent = at;
            return &r->all[at];
        }
    }
    return NULL;
}

int receipts_put(struct receipts *r, const struct receipt *receipt)
{
    struct receipt *slot = receipts_find(r, receipt->db);

    if (slot != NULL && slot->sequence > receipt->sequence) {
        return 0;
    }
    for (size_t i = 0; slot == NULL && i < r->n; i++) {
        if (r->all[i].time < receipt->time - REUSE_S) {
            slot = &r->all[i];
        }
    }
    slot = slot != NULL ? slot : append(r);
    if (slot == NULL) {
        return -ENOMEM;
    }
    *slot = *receipt;
    return 0;
}

int receipts_write(const struct receipts *r, const struct receipt *receipt)
{
    char text[RECORD_BYTES], record[RECORD_BYTES + 1];
    ssize_t len;

    if (r->fd < 0) {
        return 0;
    }
    snprintf(text, sizeof text,
             "%s %s %" PRIu64 " %" PRIu64 " %016" PRIx64 " %" PRId64,
             receipt->db, receipt->history, receipt->txid, receipt->sequence,
             receipt->hash, receipt->time);
    snprintf(record, sizeof record, "%-*s\n", RECORD_BYTES - 1, text);
    len = pwrite(r->fd, record, RECORD_BYTES,
                 (off_t)(receipt - r->all) * RECORD_BYTES);
    return len == RECORD_BYTES ? 0 : len < 0 ? -errno : -ENOSPC;
}
