/* The parts of a transaction as its session sends them: each page is hashed,
 * compressed against what it was before, and becomes part of a log entry. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/invariant.h"
#include "replication/commit/programs.h"
#include "replication/commit/proposals.h"
#include "replication/commit/unwritten.h"
#include "replication/database.h"
#include "vfs/file/apply.h"
#include "vfs/shared/db_header.h"
#include "wire/entry.h"
#include "wire/page.h"
#include "wire/page_ranges.h"

#define ENTRY_BYTES_MAX (PACKET_BYTES_MAX - 4096u)

_Static_assert(ENTRY_PAGE_BYTES % PAGE_SIZE_MAX == 0 &&
                   ENTRY_PAGE_BYTES >= CHAIN_BYTES_MAX,
               "an entry holds whole pages, and any transaction of a chain");
_Static_assert(TXN_BYTES_MAX / ENTRY_PAGE_BYTES +
                       TXN_BYTES_MAX / PART_BYTES_MAX <
                   TXN_PARTS_MAX,
               "each part of a session may end with a short entry");

static struct proposal *proposal_new(struct session *s, uint64_t sequence)
{
    struct proposal *p = calloc(1, sizeof *p);

    if (p == NULL) {
        return NULL;
    }
    s->sequence = sequence;
    p->session = s;
    p->chained = session_is_chained(s);
    p->base = s->base;
    p->writer = s->singleton;
    p->token.node = s->db->env->node_id;
    p->token.start = s->db->env->start;
    p->token.session = s->id;
    p->token.sequence = sequence;
    p->since_us = s->db->env->now_us(s->db->env->data);
    return p;
}

static int add_pages(struct proposal *p, const struct session_propose *m)
{
    uint32_t need = p->n_pages + m->count;

    if (need > p->cap_pages) {
        uint32_t cap = need > 2 * p->cap_pages ? need : 2 * p->cap_pages;
        uint32_t *numbers = realloc(p->numbers, cap * sizeof *numbers);
        uint64_t *hashes;
        if (numbers == NULL) {
            return -ENOMEM;
        }
        p->numbers = numbers;
        hashes = realloc(p->hashes, cap * sizeof *hashes);
        if (hashes == NULL) {
            return -ENOMEM;
        }
        p->hashes = hashes;
        p->cap_pages = cap;
    }
    for (uint32_t i = 0; i < m->count; i++) {
        uint32_t number = get_le32(m->numbers + 4 * (size_t)i);
        const uint8_t *image = m->images + (size_t)i * m->page_size;
        /* Ascending over all parts: no page comes twice. */
        if (number == 0 ||
            (p->n_pages > 0 && number <= p->numbers[p->n_pages - 1]) ||
            (number == 1 && !db_header_is_wal(image))) {
            return ERR_CORRUPT;
        }
        p->numbers[p->n_pages] = number;
        p->hashes[p->n_pages++] = page_hash(number, image, m->page_size);
    }
    p->raw_bytes += (uint64_t)m->count * m->page_size;
    return p->large == NULL && p->raw_bytes > TXN_BYTES_MAX ? ERR_TOO_BIG : 0;
}

/* What a page was before, if that is what all other nodes have. If it is not,
 * what the session made of it must not get into the log. */
static bool page_before(void *data, uint32_t number, uint8_t *image)
{
    struct proposal *p = data;
    struct database *db = p->session->db;
    const struct db_env *env = db->env;
    const uint8_t *newer = overlay_get(&db->chain.pages, number);

    if (env->page_before == NULL) {
        return false;
    }
    if (newer != NULL) {
        memcpy(image, newer, p->page_size);
        return true;
    }
    if (number > db->checksum.pages ||
        (!p->chained && !position_equal(&p->base, &db->copy.at.position)) ||
        !env->page_before(env->data, db, number, image)) {
        return false;
    }
    if (page_hash(number, image, db->m->page_size) ==
        db->checksum.hashes[number - 1]) {
        return true;
    }
    p->on_damage |=
        env->page_damaged != NULL && env->page_damaged(env->data, db, number);
    return false;
}

/* Moves the parts to a parts file once they are too many for the log. */
static void grow_large(struct database *db, struct proposal *p)
{
    if ((p->entry_bytes <= db->env->large_bytes &&
         p->n_entries < LARGE_TXN_PARTS) ||
        !proposal_begin_large(db, p)) {
        return;
    }
    for (uint32_t i = 0; i < p->n_entries; i++) {
        p->large_env->append(p->large, p->entries[i]);
    }
    p->large_parts = p->n_entries;
    p->n_entries = 0;
}

static int add_entry(struct database *db, struct proposal *p,
                     const struct session_propose *m)
{
    bool is_final = m->last && p->large == NULL;
    struct entry_before before = {
        .get = page_before,
        .data = p,
        .patches = db->env->reads_patches != NULL &&
                   db->env->reads_patches(db->env->data)};
    struct entry_txn e = {
        .db = db->m->uuid,
        .base = p->base,
        .token = p->token,
        .pages = {
            .page_size = m->page_size, .count = m->count, .before = &before}};
    struct buf out;
    int rv;

    if (p->n_entries > TXN_PARTS_MAX) {
        return ERR_TOO_BIG;
    }
    if (is_final) {
        e.db_pages = m->db_pages;
        e.parts = p->n_entries;
        e.checksum = chain_checksum(db, p, m->db_pages);
        p->position =
            position_next(&p->base, &p->token, e.db_pages, e.checksum);
    } else {
        e.number = p->n_entries;
    }
    buf_init(&out, ENTRY_BYTES_MAX);
    rv = entry_encode_txn(is_final ? ENTRY_TXN : ENTRY_PART, &e,
                          p->numbers + p->n_pages - m->count, m->images, &out);
    if (rv != 0) {
        buf_close(&out);
    } else if (p->large != NULL) {
        p->large_env->append(p->large, payload_take(&out));
        p->large_parts++;
    } else {
        proposal_add_entry(p, payload_take(&out));
        if (db->env->rest != NULL) {
            db->env->rest(db->env->data, p->entries[p->n_entries - 1]);
        }
    }
    return rv;
}

static int end_large(struct database *db, struct proposal *p, uint32_t db_pages)
{
    struct buf ranges;
    int rv;

    p->db_pages = db_pages;
    buf_init(&ranges, PAGE_RANGES_BYTES_MAX);
    (void)page_ranges_encode(p->numbers, p->n_pages, &ranges);
    rv = proposal_end_large(p, &db->m->uuid, chain_checksum(db, p, db_pages),
                            &ranges);
    buf_close(&ranges);
    return rv;
}

static uint8_t reason_of(int rv)
{
    return rv == ERR_TOO_BIG || rv == ERR_FULL ? REASON_FULL
           : rv == ERR_BUSY                    ? REASON_BUSY
                                               : REASON_IO;
}

/* Page sizes agree, or this is the first transaction of an empty database. */
static bool page_size_fits(const struct database *db,
                           const struct session_propose *m)
{
    return m->page_size >= 512 && m->page_size <= 65536 &&
           (m->page_size & (m->page_size - 1)) == 0 &&
           (db->m->page_size == 0 || db->m->page_size == m->page_size);
}

/* SQLite keeps a schema beyond a transaction and knows it by its number alone,
 * so it must never read one that may yet fail. */
static bool keeps_schema(struct proposal *p, const struct session_propose *m)
{
    uint8_t before[PAGE_SIZE_MAX];

    return m->count == 0 || p->numbers[0] != 1 ||
           (page_before(p, 1, before) &&
            memcmp(before + DB_SCHEMA_AT, m->images + DB_SCHEMA_AT,
                   DB_SCHEMA_BYTES) == 0);
}

/* May others build upon it? A session that is alone pays nothing for that. */
static bool may_lead(struct proposal *p, const struct session_propose *m)
{
    const struct database *db = p->session->db;

    return programs_connected(db, 2) && p->n_entries == 1 && p->large == NULL &&
           slot_chains(db->slot, db->env->start) && keeps_schema(p, m);
}

static int add_piece(struct proposal *p, const struct session_propose *m)
{
    struct database *db = p->session->db;
    int rv = add_pages(p, m);

    if (rv == 0 && (m->count > 0 || p->large == NULL)) {
        rv = add_entry(db, p, m);
    }
    if (rv == 0 && m->last && p->large != NULL) {
        rv = end_large(db, p, m->db_pages);
    } else if (rv == 0 && !m->last && p->large == NULL) {
        grow_large(db, p);
    }
    if (rv == 0 && p->on_damage) {
        rv = ERR_BUSY;
    }
    if (rv == 0 && m->last && db->apply != NULL &&
        !gate_is_exclusive(&db->copy.gate)) {
        rv = apply_reserve(db->apply, m->db_pages);
        p->lacks_space = rv != 0;
    }
    if (rv == 0 && m->last) {
        p->db_pages = m->db_pages;
        proposal_complete(db, p);
        if (db->chain.direct.receiving || may_lead(p, m)) {
            chain_extend(db, p, m);
        }
    }
    return rv;
}

/* Divides a part into entries of at most ENTRY_PAGE_BYTES. */
static int add_part(struct proposal *p, const struct session_propose *m)
{
    struct session_propose rest = *m, piece = *m;

    if (m->count > PART_BYTES_MAX / m->page_size) {
        return ERR_TOO_BIG;
    }
    piece.count = ENTRY_PAGE_BYTES / m->page_size;
    piece.last = false;
    piece.db_pages = 0;
    while (rest.count > piece.count) {
        int rv = add_piece(p, &piece);

        if (rv != 0) {
            return rv;
        }
        rest.count -= piece.count;
        rest.numbers = piece.numbers += 4 * (size_t)piece.count;
        rest.images = piece.images += ENTRY_PAGE_BYTES;
    }
    return add_piece(p, &rest);
}

static int take_part(struct proposal *p, const struct session_propose *m)
{
    const struct database *db = p->session->db;

    ASSERT(!p->complete && !p->bad);
    if (p->chained && !chain_is_written(db)) {
        return ERR_BUSY;
    }
    if (p->n_received == 0) {
        p->page_size = m->page_size;
    }
    if (!page_size_fits(db, m) || m->page_size != p->page_size ||
        m->number != p->n_received || (m->last && m->db_pages == 0)) {
        return ERR_CORRUPT;
    }
    p->n_received++;
    return unwritten_fill(p, m, add_part);
}

static const char *text_of(uint8_t reason)
{
    return reason == REASON_FULL
               ? "the transaction is too large. The limit is 1 GiB of pages "
                 "until all nodes have been upgraded"
           : reason == REASON_BUSY
               ? "another transaction came first, or a page is repaired"
               : "the transaction is malformed";
}

void proposal_refuse(struct session *s, uint8_t reason, const char *text)
{
    struct session_message m = {.kind = SESSION_FAILED};

    if (session_is_chained(s)) {
        chain_leave(s, false);
    }
    m.refused.reason = reason;
    m.refused.text = text;
    m.refused.len = strlen(text);
    s->db->env->session_send(s->db->env->data, s, &m);
}

/* The first part of a transaction. NULL: the session has its answer. Only a
 * faulty guest proposes again under the same lock, or uses a number of its
 * tokens twice. */
static struct proposal *begin(struct session *s,
                              const struct session_propose *m)
{
    struct database *db = s->db;
    bool again = s == db->owner && (db->proposal != NULL || !chain_is_idle(db));
    struct proposal *p;

    ASSERT(s->turn == TURN_OWNED);
    ASSERT(s == db->owner || s == db->chain.writer);
    if (s->local_lock) {
        proposal_refuse(s, REASON_READONLY,
                        "this lock is for a checkpoint only");
        return NULL;
    }
    if (again || m->sequence <= s->sequence || m->sequence >= FENCE_SEQUENCE) {
        proposal_refuse(s, REASON_IO, text_of(REASON_IO));
        return NULL;
    }
    p = proposal_new(s, m->sequence);
    if (p == NULL) {
        proposal_refuse(s, REASON_FULL, "the node is out of memory");
        return NULL;
    }
    p->awaits_files = !s->is_helper;
    if (s->singleton.generation != 0) {
        db->instance_origin = s->singleton.db;
    }
    if (p->chained) {
        list_push(&db->chain.proposals, &p->link);
        db->chain.open = false;
    } else {
        db->proposal = p;
        chain_begin(db);
    }
    session_turn(s, TURN_PROPOSING);
    return p;
}

void proposal_part(struct session *s, const struct session_propose *m)
{
    struct database *db = s->db;
    struct proposal *p = s->turn == TURN_OWNED ? begin(s, m) : proposal_of(s);
    int rv;

    if (s->turn != TURN_PROPOSING || p == NULL || p->complete) {
        return;
    }
    rv = p->bad ? 0 : take_part(p, m);
    if (rv != 0) {
        p->bad = true;
        p->bad_reason = reason_of(rv);
    }
    if (p->chained && m->last) {
        db->chain.writer = NULL;
        direct_end_turn(s, false);
    }
    if (p->bad && m->last) {
        proposal_fail(db, p, p->bad_reason,
                      p->lacks_space
                          ? "the disk of the database is full. Free some space"
                          : text_of(p->bad_reason));
        return;
    }
    if (!db->chain.direct.receiving) {
        chain_step(db);
        proposal_step(db);
    }
    if (db->lease.recalled) {
        db->env->wake(db->env->data, db); /* The lease follows the proposal. */
    }
}

void proposal_submit(struct database *db, struct proposal *p)
{
    p->since_us = db_now(db);
    proposal_complete(db, p);
    db->proposal = p;
}
