/* The text of a token, and the messages between a follower and its source. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "follow/message.h"
#include "follow/token_text.h"
#include "wire/entry.h"

static void format_token(const char *from, char *out)
{
    const struct follower_token token = {
        .id = 0x0102, .key = {0xfe, [31] = 9}, .database = "shop.db"};
    struct follower_sources sources;

    assert_true(follower_sources_parse(from, &sources));
    follower_token_format(&token, &sources, out);
}

static void a_token_keeps_its_parts_and_gets_the_default_port(void **state)
{
    char text[FOLLOWER_TOKEN_TEXT_BYTES];
    struct follower_sources sources;
    struct follower_token token;

    (void)state;
    format_token("db1,[::1]:9", text);
    assert_null(follower_token_parse(text, &token, &sources));
    assert_int_equal(token.id, 0x0102);
    assert_int_equal(token.key[0] + token.key[31], 0xfe + 9);
    assert_string_equal(token.database, "shop.db");
    assert_int_equal(sources.count, 2);
    assert_string_equal(sources.address[0], "db1:8612");
    assert_string_equal(sources.address[1], "[::1]:9");
}

static void every_truncated_or_changed_token_is_refused(void **state)
{
    char text[FOLLOWER_TOKEN_TEXT_BYTES];
    struct follower_sources sources;
    struct follower_token token;

    (void)state;
    format_token("db1", text);
    for (size_t at = strlen(text); at-- > 0;) {
        format_token("db1", text);
        text[at] = text[at] == '0' ? '1' : '0';
        assert_non_null(follower_token_parse(text, &token, &sources));
        text[at] = '\0';
        assert_non_null(follower_token_parse(text, &token, &sources));
    }
}

static void a_list_has_up_to_sixteen_valid_addresses(void **state)
{
    static const char *const bad[] = {
        "",    "a,",  ",a",      ":1",  "a:0",
        "a:x", "a/b", "a:65536", "a b", "a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p,q"};
    struct follower_sources sources;

    (void)state;
    assert_true(
        follower_sources_parse("a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p", &sources));
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        assert_false(follower_sources_parse(bad[i], &sources));
    }
}

static int decode(struct follower_message m, size_t cut)
{
    struct buf out;
    int rv;

    buf_init(&out, 2 * FOLLOWER_ANSWER_BYTES_MAX);
    follower_message_encode(&m, &out);
    rv = follower_message_decode(out.data, out.len - cut, &m);
    buf_close(&out);
    return rv;
}

static void messages_beyond_their_limits_are_refused(void **state)
{
    static const uint8_t zeros[FOLLOWER_BODY_BYTES_MAX + 1];
    struct follower_message ask = {.type = FOLLOWER_ASK_PAGES,
                                   .first = 1,
                                   .body = zeros,
                                   .len = FOLLOWER_RANGE_PAGES * 8};
    struct follower_message large = {.type = FOLLOWER_LARGE_COMMIT,
                                     .state = {1, 1, 1, 512, 1, 0},
                                     .body = zeros,
                                     .len = sizeof zeros};

    (void)state;
    assert_int_equal(decode(ask, 0), 0);
    assert_int_equal(decode(ask, 1), ERR_CORRUPT);
    ask.len += 8;
    assert_int_equal(decode(ask, 0), ERR_CORRUPT);
    assert_int_equal(decode(large, 1), 0);
    assert_int_equal(decode(large, 0), ERR_TOO_BIG);
    assert_int_equal(follower_message_decode("\2", 1, &ask), ERR_VERSION);
}

static void a_body_has_whole_entries_or_their_blocks(void **state)
{
    static const uint8_t images[2 * 512];
    const struct entry_txn part = {.db = {{1}}, .pages = {512, 2}};
    struct follower_message m = {.type = FOLLOWER_COMMITS,
                                 .state = {1, 1, 1, 512, 20000, 0}};
    struct buf entry, body;

    (void)state;
    buf_init(&entry, PACKET_BYTES_MAX);
    buf_init(&body, PACKET_BYTES_MAX);
    entry_encode_txn(ENTRY_PART, &part, (uint32_t[]){1024, 10241}, images,
                     &entry);
    follower_body_add_entry(&body, piece_of(entry.data, entry.len));
    m.body = body.data;
    m.len = body.len;
    assert_int_equal(decode(m, 0), 0);
    assert_int_equal(decode(m, 1), ERR_CORRUPT);
    m.state.page_size = 1024;
    assert_int_equal(decode(m, 0), ERR_CORRUPT);

    buf_reset(&body);
    follower_body_add_blocks(&body, piece_of(entry.data, entry.len));
    m.len = body.len;
    for (uint32_t n = 1; n <= m.state.pages; n++) {
        assert_int_equal(follower_body_has_page(&m, n),
                         n <= 1024 || (n > 10240 && n <= 11264));
    }
    buf_close(&entry);
    buf_close(&body);
}

#define TEST(name) cmocka_unit_test(name)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_token_keeps_its_parts_and_gets_the_default_port),
        TEST(every_truncated_or_changed_token_is_refused),
        TEST(a_list_has_up_to_sixteen_valid_addresses),
        TEST(messages_beyond_their_limits_are_refused),
        TEST(a_body_has_whole_entries_or_their_blocks),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
