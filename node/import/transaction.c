#include "node/import/transaction.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "replication/commit/proposals.h"
#include "wire/entry.h"
#include "wire/page_ranges.h"

/* An entry must fit into one packet, beside the Raft message around it. */
#define ENTRY_BYTES_MAX (PACKET_BYTES_MAX - 4096u)

/* Only the last entry has a number of `pages` other than 0. */
static int add_entry(struct transaction *t, const struct page_run *runs,
                     uint32_t count, uint32_t pages, uint64_t checksum)
{
    struct proposal *p = t->proposal;
    const struct entry_txn e = {
        .db = t->db,
        .base = p->base,
        .token = p->token,
        .pages = {.page_size = p->page_size, .count = count, .runs = runs},
        .number = pages == 0 ? p->n_entries : 0,
        .parts = pages == 0 ? 0 : p->n_entries,
        .db_pages = pages,
        .checksum = checksum};
    struct buf out;
    int rv;

    p->db_pages = pages;
    buf_init(&out, ENTRY_BYTES_MAX);
    rv = entry_encode_txn(pages == 0 ? ENTRY_PART : ENTRY_TXN, &e, t->numbers,
                          t->images, &out);
    if (rv == 0 && p->large != NULL) {
        rv = p->large_env->write(p->large, piece_of(out.data, out.len));
        p->large_parts++;
    } else if (rv == 0) {
        proposal_add_entry(p, payload_take(&out));
    }
    buf_close(&out);
    t->count = 0;
    return rv;
}

int transaction_add_page(struct transaction *t, uint32_t number,
                         const uint8_t *image)
{
    size_t size = t->proposal->page_size;
    int rv = t->count == t->part_pages ? add_entry(t, NULL, t->count, 0, 0) : 0;

    memcpy(t->images + t->count * size, image, size);
    t->numbers[t->count++] = number;
    t->proposal->raw_bytes += size;
    return rv;
}

static int end_large(struct transaction *t, uint32_t pages, uint64_t checksum)
{
    struct buf ranges;
    int rv = add_entry(t, NULL, t->count, 0, 0);

    t->proposal->db_pages = pages;
    buf_init(&ranges, PAGE_RANGE_BYTES);
    (void)page_ranges_add(&ranges, 1, pages);
    rv = rv != 0 ? rv
                 : proposal_end_large(t->proposal, &t->db, checksum, &ranges);
    buf_close(&ranges);
    return rv;
}

int transaction_end(struct transaction *t, uint32_t pages, uint64_t checksum)
{
    return t->proposal->large != NULL
               ? end_large(t, pages, checksum)
               : add_entry(t, NULL, t->count, pages, checksum);
}

int transaction_end_with_runs(struct transaction *t,
                              const struct page_run *runs, uint32_t count,
                              uint32_t pages, uint64_t checksum)
{
    int rv = 0;

    for (; rv == 0 && count > t->part_pages; count -= t->part_pages) {
        rv = add_entry(t, runs, t->part_pages, 0, 0);
        runs += t->part_pages;
    }
    return rv == 0 ? add_entry(t, runs, count, pages, checksum) : rv;
}

static void run_fill(struct job *job)
{
    struct transaction *t = LIST_ENTRY(job, struct transaction, job);

    t->images = malloc(ENTRY_PAGE_BYTES);
    t->numbers = malloc(t->part_pages * sizeof *t->numbers);
    job->rv =
        t->images == NULL || t->numbers == NULL ? -ENOMEM : t->source->fill(t);
    free(t->images);
    free(t->numbers);
}

static void fill_done(struct job *job)
{
    struct transaction *t = LIST_ENTRY(job, struct transaction, job);

    t->source->filled(t, job->rv);
    if (t->proposal != NULL) {
        proposal_destroy(t->proposal);
    }
    free(t);
}

void transaction_start(struct node *n, struct database *db,
                       const struct transaction_source *source,
                       const struct token *token, uint32_t page_size,
                       uint32_t all_pages)
{
    struct transaction *t = must_alloc(sizeof *t);

    t->source = source;
    t->db = db->m->uuid;
    t->part_pages = ENTRY_PAGE_BYTES / page_size;
    t->proposal = must_alloc(sizeof *t->proposal);
    t->proposal->base = db->m->position;
    t->proposal->token = *token;
    t->proposal->page_size = page_size;
    if ((uint64_t)all_pages * page_size > n->env.large_bytes) {
        (void)proposal_begin_large(db, t->proposal);
    }
    job_start(n, db, &t->job, run_fill, fill_done);
}

bool transaction_propose(struct transaction *t)
{
    struct database *db = t->job.db;

    if (db->m == NULL || db->proposal != NULL) {
        return false;
    }
    proposal_submit(db, t->proposal);
    t->proposal = NULL;
    return true;
}

enum attempt transaction_verdict(const struct database *db,
                                 const struct position *base, uint64_t start)
{
    struct token winner;
    uint64_t hash;

    if (db->m->position.txid <= base->txid) {
        return ATTEMPT_NOT_ACCEPTED;
    }
    if (!machine_token(db->m, base->txid + 1, &winner, &hash)) {
        return ATTEMPT_FORGOTTEN;
    }
    return winner.node == db->env->node_id && winner.start == start
               ? ATTEMPT_ACCEPTED
               : ATTEMPT_NOT_ACCEPTED;
}

int transaction_read_page(int fd, uint32_t page_size, uint32_t number,
                          uint8_t *image)
{
    ssize_t got = pread(fd, image, page_size, (off_t)(number - 1) * page_size);

    return got < 0 ? -errno : got == (ssize_t)page_size ? 0 : ERR_CORRUPT;
}
