/* Collects the entries of a proposal, whether a session or the node builds it.
 */
#include "base/out_of_memory.h"
#include "replication/commit/proposals.h"
#include "wire/entry.h"

void proposal_add_entry(struct proposal *p, struct payload *entry)
{
    p->entries =
        must_grow(p->entries, (p->n_entries + 1) * sizeof(struct payload *));
    p->entries[p->n_entries++] = entry;
    p->entry_bytes += entry->len;
}

bool proposal_begin_large(struct database *db, struct proposal *p)
{
    p->large_env = db->env->large;
    p->large = p->large_env == NULL ? NULL : p->large_env->begin(db, p);
    return p->large != NULL;
}

int proposal_end_large(struct proposal *p, const struct uuid *db,
                       uint64_t checksum, const struct buf *ranges)
{
    const struct entry_txn e = {
        .db = *db,
        .base = p->base,
        .token = p->token,
        .db_pages = p->db_pages,
        .checksum = checksum,
        .pages = {.page_size = p->page_size},
        .large = {.parts = p->large_parts,
                  .pages = (uint32_t)(p->raw_bytes / p->page_size),
                  .ranges = ranges->data,
                  .ranges_len = ranges->len}};
    struct buf out;
    int rv = ranges->err;

    buf_init(&out, PACKET_BYTES_MAX);
    rv = rv != 0 ? rv : entry_encode_txn(ENTRY_TXN, &e, NULL, NULL, &out);
    if (rv == 0) {
        proposal_add_entry(p, payload_take(&out));
        p->position = position_next(&p->base, &p->token, p->db_pages, checksum);
    }
    buf_close(&out);
    return rv;
}

/* A host writes each page to its WAL, and the new ones to its file too. */
void proposal_complete(struct database *db, struct proposal *p)
{
    p->complete = true;
    if (p->n_entries > 1 || p->large != NULL) {
        p->staged_us = db_now(db); /* The program may have paused. */
    }
    if (p->large != NULL) {
        uint64_t added =
            p->db_pages > db->m->pages ? p->db_pages - db->m->pages : 0;

        p->large_env->seal(p->large, p->raw_bytes + added * p->page_size);
    }
}

bool proposal_is_backlogged(const struct session *s)
{
    const struct proposal *p = proposal_of(s);

    return p != NULL && p->large != NULL && !p->complete &&
           p->large_env->is_backlogged(p->large);
}
