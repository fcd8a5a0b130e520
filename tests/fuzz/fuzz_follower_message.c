/* The messages of followers and sources: what is accepted can be written and
 * read again, and the path of a record stays within the directory. */
#include "follow/message.h"
#include "tests/fuzz/fuzz.h"

static void check_record(const struct follower_record *r)
{
    const struct follower_token token = {.names = "eu/*\n[a-c]?.db\nshop"};

    CHECK(r->path[0] != '/' && strncmp(r->path, "../", 3) != 0 &&
          strstr(r->path, "/../") == NULL);
    (void)follower_token_grants(&token, r);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct follower_message m, same;
    struct buf first, second;

    /* FOLLOWER_TOO_OLD is written in the layout of protocol version 1. */
    if (follower_message_decode(data, size, &m) != 0 ||
        (m.type == FOLLOWER_REFUSED && m.number == FOLLOWER_TOO_OLD)) {
        return 0;
    }
    if (m.type == FOLLOWER_RECORD) {
        check_record(&m.record);
    }
    buf_init(&first, PACKET_BYTES_MAX);
    buf_init(&second, PACKET_BYTES_MAX);
    CHECK(follower_message_encode(&m, &first) == 0);
    CHECK(follower_message_decode(first.data, first.len, &same) == 0);
    CHECK(same.type == m.type && same.flag == m.flag &&
          same.number == m.number && same.len == m.len &&
          same.image.part_len == m.image.part_len);
    CHECK(follower_message_encode(&same, &second) == 0);
    check_equal(&second, first.data, first.len);
    buf_close(&first);
    buf_close(&second);
    return 0;
}
