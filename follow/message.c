#include "follow/message.h"

#include <stdckdint.h>

#include "base/bytes.h"
#include "base/err.h"
#include "wire/entry.h"

#define VERSION 1
#define LENGTH_BYTES 4u

int follower_message_encode(const struct follower_message *m, struct buf *out)
{
    uint8_t head[FOLLOWER_HEAD_BYTES] = {VERSION, (uint8_t)m->type,
                                         (uint8_t)m->refusal};

    put_le32(head + 8, m->first);
    put_le32(head + 12, m->count);
    put_le64(head + 16, m->after);
    put_le64(head + 24, (uint64_t)m->confirmed_us);
    put_le64(head + 32, m->state.lineage);
    put_le64(head + 40, m->state.txid);
    put_le64(head + 48, m->state.checksum);
    put_le32(head + 56, m->state.page_size);
    put_le32(head + 60, m->state.pages);
    buf_append(out, head, sizeof head);
    return buf_append(out, m->body, m->len);
}

bool follower_body_next_entry(const struct follower_message *m, size_t *offset,
                              struct piece *entry)
{
    size_t left;

    if (ckd_sub(&left, m->len, *offset + LENGTH_BYTES) ||
        get_le32(m->body + *offset) > left) {
        return false;
    }
    *entry =
        piece_of(m->body + *offset + LENGTH_BYTES, get_le32(m->body + *offset));
    *offset += LENGTH_BYTES + entry->len;
    return true;
}

static bool is_state(const struct follower_state *s)
{
    return page_size_valid(s->page_size) && page_number_valid(s->pages) &&
           s->lineage != 0;
}

static bool has_pages_of(struct piece entry, const struct follower_state *s)
{
    struct entry e;

    return entry_decode(entry.bytes, entry.len, &e) == 0 &&
           (e.kind == ENTRY_TXN || e.kind == ENTRY_PART) &&
           (e.txn.pages.count == 0 || e.txn.pages.page_size == s->page_size);
}

static bool has_commits(const struct follower_message *m)
{
    struct piece entry;
    size_t offset = 0;

    while (follower_body_next_entry(m, &offset, &entry)) {
        if (!has_pages_of(entry, &m->state)) {
            return false;
        }
    }
    return offset == m->len;
}

static bool is_valid(const struct follower_message *m)
{
    switch (m->type) {
    case FOLLOWER_ASK_PAGES:
        return page_number_valid(m->first) && m->len % sizeof(uint64_t) == 0 &&
               m->len <= FOLLOWER_RANGE_PAGES * sizeof(uint64_t);
    case FOLLOWER_COMMITS:
        return is_state(&m->state) && has_commits(m);
    case FOLLOWER_LARGE_COMMIT:
        return is_state(&m->state);
    case FOLLOWER_PAGES:
        return is_state(&m->state) && page_number_valid(m->first) &&
               m->count <= FOLLOWER_RANGE_PAGES &&
               (m->len == 0 ||
                has_pages_of(piece_of(m->body, m->len), &m->state));
    case FOLLOWER_ASK_COMMITS:
    case FOLLOWER_HURRY:
    case FOLLOWER_GAP:
    case FOLLOWER_ALIVE:
    case FOLLOWER_REFUSED:
        return m->len == 0;
    }
    return false;
}

int follower_message_decode(const void *bytes, size_t len,
                            struct follower_message *m)
{
    static const uint8_t reserved[5];
    const uint8_t *head = bytes;
    struct follower_message found;

    if (len > 0 && head[0] != VERSION) {
        return ERR_VERSION;
    }
    if (len > FOLLOWER_ANSWER_BYTES_MAX) {
        return ERR_TOO_BIG;
    }
    if (len < FOLLOWER_HEAD_BYTES ||
        memcmp(head + 3, reserved, sizeof reserved) != 0) {
        return ERR_CORRUPT;
    }
    found =
        (struct follower_message){.type = (enum follower_message_type)head[1],
                                  .refusal = (enum follower_refusal)head[2],
                                  .first = get_le32(head + 8),
                                  .count = get_le32(head + 12),
                                  .after = get_le64(head + 16),
                                  .confirmed_us = (int64_t)get_le64(head + 24),
                                  .state = {.lineage = get_le64(head + 32),
                                            .txid = get_le64(head + 40),
                                            .checksum = get_le64(head + 48),
                                            .page_size = get_le32(head + 56),
                                            .pages = get_le32(head + 60)},
                                  .body = head + FOLLOWER_HEAD_BYTES,
                                  .len = len - FOLLOWER_HEAD_BYTES};
    if (!is_valid(&found)) {
        return ERR_CORRUPT;
    }
    *m = found;
    return 0;
}

void follower_body_add_entry(struct buf *body, struct piece entry)
{
    uint8_t length[LENGTH_BYTES];

    put_le32(length, (uint32_t)entry.len);
    buf_append(body, length, sizeof length);
    buf_append(body, entry.bytes, entry.len);
}

static void add_block(struct buf *body, uint32_t block)
{
    static const uint8_t zero;

    while (body->err == 0 && body->len <= block / 8) {
        buf_append(body, &zero, 1);
    }
    if (body->err == 0) {
        body->data[block / 8] |= (uint8_t)(1u << block % 8);
    }
}

void follower_body_add_blocks(struct buf *body, struct piece entry)
{
    struct entry_page_cursor cursor;
    struct entry_page page;
    struct entry e;

    if (entry_decode(entry.bytes, entry.len, &e) != 0) {
        body->err = ERR_CORRUPT;
        return;
    }
    entry_pages_begin(&e.txn.pages, &cursor);
    while (entry_pages_next(&cursor, &page) == 0) {
        add_block(body, (page.number - 1) / FOLLOWER_BLOCK_PAGES);
    }
}

bool follower_body_has_page(const struct follower_message *m, uint32_t number)
{
    uint32_t block = (number - 1) / FOLLOWER_BLOCK_PAGES;

    return block / 8 < m->len && (m->body[block / 8] >> block % 8 & 1) != 0;
}
