#include "follow/message.h"

#include "base/err.h"
#include "wire/entry.h"
#include "wire/pack.h"
#include "wire/page.h"

#define VERSION 2u

static bool has_image(enum follower_message_type type)
{
    return type == FOLLOWER_ASK_PAGES || type == FOLLOWER_END_PAGES ||
           type == FOLLOWER_PAGES || type == FOLLOWER_NO_PAGES;
}

static bool has_id(enum follower_message_type type)
{
    return type == FOLLOWER_LIST || type == FOLLOWER_GONE;
}

int follower_message_encode(const struct follower_message *m, struct buf *out)
{
    static const uint8_t too_old[64] = {1, 9, 6};

    if (m->type == FOLLOWER_REFUSED && m->number == FOLLOWER_TOO_OLD) {
        return buf_append(out, too_old, sizeof too_old);
    }
    pack_uint(out, VERSION);
    pack_uint(out, m->type);
    pack_bool(out, m->flag);
    pack_uint(out, m->number);
    if (has_id(m->type)) {
        pack_bin(out, m->id.b, sizeof m->id.b);
    } else if (m->type == FOLLOWER_RECORD) {
        follower_record_pack(out, &m->record);
    }
    return has_image(m->type) ? image_message_encode(&m->image, out)
                              : buf_append(out, m->body, m->len);
}

static bool is_commit_entry(const uint8_t *bytes, size_t len)
{
    struct entry e;

    return entry_decode(bytes, len, &e) == 0 &&
           (e.kind == ENTRY_TXN || e.kind == ENTRY_PART);
}

static bool is_range(const struct image_message *m)
{
    return page_number_valid(m->first) && m->count > 0 &&
           m->count <= FOLLOWER_RANGE_PAGES;
}

static bool is_valid(const struct follower_message *m)
{
    switch (m->type) {
    case FOLLOWER_HELLO:
        return m->len % sizeof(struct follower_state) == 0 &&
               m->len <= FOLLOWER_HELLO_STATES * sizeof(struct follower_state);
    case FOLLOWER_ASK_PAGES:
        return is_range(&m->image) && image_message_range_valid(&m->image);
    case FOLLOWER_PAGES:
        return is_range(&m->image) && page_number_valid(m->image.pages) &&
               page_size_valid(m->image.page_size) &&
               (m->image.part_len == 0 ||
                is_commit_entry(m->image.part, m->image.part_len));
    case FOLLOWER_END_PAGES:
    case FOLLOWER_NO_PAGES:
        return m->image.part_len == 0;
    case FOLLOWER_ENTRY:
        return is_commit_entry(m->body, m->len);
    case FOLLOWER_SOURCES:
        return true;
    case FOLLOWER_ASK:
    case FOLLOWER_LIST:
    case FOLLOWER_RECORD:
    case FOLLOWER_LISTED:
    case FOLLOWER_GONE:
    case FOLLOWER_CONFIRMED:
    case FOLLOWER_ALIVE:
    case FOLLOWER_REFUSED:
        return m->len == 0;
    }
    return false;
}

int follower_message_decode(const void *bytes, size_t len,
                            struct follower_message *m)
{
    struct follower_message found = {};
    struct unpack u;

    unpack_init(&u, bytes, len);
    if (unpack_uint(&u, UINT8_MAX) != VERSION) {
        unpack_fail(&u, ERR_VERSION);
    }
    found.type = (enum follower_message_type)unpack_uint(&u, FOLLOWER_REFUSED);
    found.flag = unpack_bool(&u);
    found.number = unpack_uint(&u, UINT64_MAX);
    if (has_id(found.type)) {
        unpack_bin_exact(&u, found.id.b, sizeof found.id.b);
    } else if (found.type == FOLLOWER_RECORD) {
        follower_record_unpack(&u, &found.record);
    }
    if (has_image(found.type)) {
        unpack_fail(&u, image_message_decode(u.at, (size_t)(u.end - u.at),
                                             &found.image));
    } else {
        found.body = u.at;
        found.len = (size_t)(u.end - u.at);
    }
    if (u.err != 0 || !is_valid(&found)) {
        return u.err != 0 ? u.err : ERR_CORRUPT;
    }
    *m = found;
    return 0;
}
