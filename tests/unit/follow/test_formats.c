/* The text of a token, its stored form, and the messages between a follower and
 * its source. */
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
#include "wire/pack.h"

/* ---- the text of a token ------------------------------------------------- */

/* This token is in the format of release 1.3.0. */
#define RELEASED_TOKEN                                                  \
    "marmot-follow-1/shop/db1:8612,db2:8612/0100000000000000/"          \
    "0200000000000000000000000000000000000000000000000000000000000000/" \
    "a93b81a8"

struct parsed {
    const char *defect;
    struct follower_token token;
    char database[DB_NAME_MAX + 1];
    struct follower_sources sources;
};

static struct parsed parse(const char *text)
{
    struct parsed p = {};

    p.defect = follower_token_parse(text, &p.token, p.database, &p.sources);
    return p;
}

static void format_token(const char *names, const char *from, char *out)
{
    struct follower_token token = {
        .id = 0x0102, .key = {0xfe, [31] = 9}, .label = "edge"};
    struct follower_sources sources;

    (void)snprintf(token.names, sizeof token.names, "%s", names);
    assert_true(follower_sources_parse(from, &sources));
    follower_token_format(&token, &sources, out);
}

static void a_token_keeps_its_parts_and_gets_the_default_port(void **state)
{
    char text[FOLLOWER_TOKEN_TEXT_BYTES];
    struct parsed p;

    (void)state;
    format_token("shop.db", "db1,[::1]:9", text);
    p = parse(text);
    assert_null(p.defect);
    assert_int_equal(p.token.id, 0x0102);
    assert_int_equal(p.token.key[0] + p.token.key[31], 0xfe + 9);
    assert_string_equal(p.database, "shop.db");
    assert_int_equal(p.sources.count, 2);
    assert_string_equal(p.sources.address[0], "db1:8612");
    assert_string_equal(p.sources.address[1], "[::1]:9");
}

static void a_token_for_one_name_has_the_text_of_release_1_3_0(void **state)
{
    struct parsed p = parse("Your token:\n  " RELEASED_TOKEN "\r\n");
    char text[FOLLOWER_TOKEN_TEXT_BYTES];

    (void)state;
    assert_null(p.defect);
    assert_string_equal(p.database, "shop");
    memcpy(p.token.names, p.database, sizeof p.database);
    follower_token_format(&p.token, &p.sources, text);
    assert_string_equal(text, RELEASED_TOKEN);
}

static void any_other_token_has_its_label_and_no_name(void **state)
{
    static const char *const lists[] = {"eu/*", "shop?", "shop\nprices"};
    static const char start[] = "marmot-follow-2/edge/db1:8612/";

    (void)state;
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
        char text[FOLLOWER_TOKEN_TEXT_BYTES];
        struct parsed p;

        format_token(lists[i], "db1", text);
        assert_memory_equal(text, start, strlen(start));
        p = parse(text);
        assert_null(p.defect);
        assert_string_equal(p.token.label, "edge");
        assert_string_equal(p.token.names, "*");
        assert_string_equal(p.database, "");
    }
}

static void refuse_every_defect(const char *names)
{
    char text[FOLLOWER_TOKEN_TEXT_BYTES];

    format_token(names, "db1", text);
    for (size_t at = strlen(text); at-- > 0;) {
        format_token(names, "db1", text);
        text[at] = text[at] == '1' ? '2' : '1';
        assert_non_null(parse(text).defect);
        text[at] = '\0';
        assert_non_null(parse(text).defect);
    }
}

static void every_truncated_or_changed_token_is_refused(void **state)
{
    (void)state;
    refuse_every_defect("shop.db");
    refuse_every_defect("eu/*");
}

static void each_kind_of_defect_has_its_remedy(void **state)
{
    (void)state;
    assert_non_null(strstr(parse("").defect, "has no token"));
    assert_non_null(strstr(parse("marmot-token-1/a").defect, "marmot join"));
    assert_non_null(strstr(parse("marmot-follow-3/a").defect, "newer version"));
    assert_non_null(strstr(parse("marmot-follow-2").defect, "incomplete"));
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

/* ---- a stored token ------------------------------------------------------ */

static void a_token_has_up_to_sixteen_valid_names_and_patterns(void **state)
{
    static const char sixteen[] =
        "a\nb\nc\nd\ne\nf\ng\nh\ni\nj\nk\nl\nm\nn\no\n[pq]";
    static const char *const bad[] = {"",     "a\n",   "\na",  "a\n\nb",
                                      "eu/a", "/eu/*", "eu*/", "a\t*"};
    char list[FOLLOWER_NAMES_BYTES + 1] = "";

    (void)state;
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        assert_false(follower_names_valid(bad[i]));
    }
    assert_true(follower_names_valid(sixteen));
    (void)snprintf(list, sizeof list, "%s\nr", sixteen);
    assert_false(follower_names_valid(list));
    memset(list, '*', FOLLOWER_NAMES_BYTES - 1);
    assert_true(follower_names_valid(list));
    list[FOLLOWER_NAMES_BYTES - 1] = '*';
    assert_false(follower_names_valid(list));
}

static int unpack_token(const char *names, unsigned tenures)
{
    static const uint8_t key[FOLLOWER_KEY_BYTES];
    struct follower_token token;
    struct unpack u;
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    pack_array(&out, 4 + tenures);
    pack_uint(&out, 1);
    pack_bin(&out, key, sizeof key);
    pack_str(&out, "edge");
    pack_str(&out, names);
    for (unsigned i = 0; i < tenures; i++) {
        pack_uint(&out, TENURE_ANY);
    }
    unpack_init(&u, out.data, out.len);
    follower_token_unpack(&u, &token);
    buf_close(&out);
    return u.err;
}

static void only_a_token_for_one_name_may_lack_its_tenures(void **state)
{
    (void)state;
    assert_int_equal(unpack_token("shop", 0), 0);
    assert_int_equal(unpack_token("eu/*", 0), ERR_CORRUPT);
    for (unsigned tenures = 0; tenures <= FOLLOWER_NAMES_MAX + 1; tenures++) {
        assert_int_equal(unpack_token("shop\neu/*", tenures),
                         tenures == 2 ? 0 : ERR_CORRUPT);
    }
}

/* ---- messages ------------------------------------------------------------ */

static const struct follower_record shop = {.db = {{1}},
                                            .name = "shop",
                                            .path = "eu/shop.db",
                                            .tenure = UINT64_MAX,
                                            .version = {{2, 3}, 4, 5},
                                            .page_size = 512,
                                            .access = {0600, "www"},
                                            .chmods = 6};

/* The pointers in `out` are not valid. */
static int pass_on(struct follower_message m, size_t cut,
                   struct follower_message *out)
{
    struct buf bytes;
    int rv;

    buf_init(&bytes, PACKET_BYTES_MAX);
    assert_int_equal(follower_message_encode(&m, &bytes), 0);
    rv = follower_message_decode(bytes.data, bytes.len - cut, out);
    buf_close(&bytes);
    return rv;
}

static int decode(struct follower_message m, size_t cut)
{
    return pass_on(m, cut, &m);
}

static void a_record_keeps_all_its_fields(void **state)
{
    struct follower_message m = {.type = FOLLOWER_RECORD, .record = shop}, out;

    (void)state;
    assert_int_equal(pass_on(m, 0, &out), 0);
    assert_true(uuid_equal(&out.record.db, &shop.db));
    assert_true(follower_record_is_alike(&out.record, &shop));
    assert_true(
        position_equal(&out.record.version.position, &shop.version.position));
    assert_int_equal(out.record.version.checksum, 4);
    assert_int_equal(out.record.version.pages, 5);
    assert_int_equal(out.record.page_size, 512);
    assert_int_equal(decode(m, 1), ERR_CORRUPT);
}

static void the_path_of_a_record_stays_within_the_directory(void **state)
{
    static const char *const bad[] = {"",    "/a",    "..",   "../a", "a/../b",
                                      "./a", "a/./b", "a//b", "a/"};
    struct follower_message m = {.type = FOLLOWER_RECORD, .record = shop};

    (void)state;
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        (void)snprintf(m.record.path, sizeof m.record.path, "%s", bad[i]);
        assert_int_equal(decode(m, 0), ERR_CORRUPT);
    }
}

static void messages_beyond_their_limits_are_refused(void **state)
{
    static const struct follower_state zeros[FOLLOWER_HELLO_STATES + 1];
    struct follower_message hello = {.type = FOLLOWER_HELLO,
                                     .body = (const uint8_t *)zeros,
                                     .len = sizeof zeros};
    struct follower_message ask = {
        .type = FOLLOWER_ASK_PAGES,
        .image = {.first = 1,
                  .count = FOLLOWER_RANGE_PAGES,
                  .part = hello.body,
                  .part_len = FOLLOWER_RANGE_PAGES * sizeof(uint64_t)}};

    (void)state;
    assert_int_equal(decode(hello, sizeof *zeros), 0);
    assert_int_equal(decode(hello, sizeof *zeros + 1), ERR_CORRUPT);
    assert_int_equal(decode(hello, 0), ERR_CORRUPT);
    assert_int_equal(decode(ask, 0), 0);
    assert_int_equal(decode(ask, sizeof(uint64_t)), ERR_CORRUPT);
    assert_int_equal(decode(ask, ask.image.part_len), 0);
    ask.image.count++;
    assert_int_equal(decode(ask, ask.image.part_len), ERR_CORRUPT);
    ask.image.count = 0;
    assert_int_equal(decode(ask, ask.image.part_len), ERR_CORRUPT);
}

static void a_feed_has_only_whole_entries_of_commits(void **state)
{
    static const uint8_t image[512];
    const struct entry_txn part = {.db = {{1}}, .pages = {512, 1}};
    const struct entry_follower_token token = {
        .token = {.id = 1, .label = "edge", .names = "shop"}};
    struct follower_message m = {.type = FOLLOWER_ENTRY};
    struct buf entry;

    (void)state;
    buf_init(&entry, PACKET_BYTES_MAX);
    assert_int_equal(
        entry_encode_txn(ENTRY_PART, &part, (uint32_t[]){2}, image, &entry), 0);
    m.body = entry.data;
    m.len = entry.len;
    assert_int_equal(decode(m, 0), 0);
    assert_int_equal(decode(m, 1), ERR_CORRUPT);

    buf_reset(&entry);
    assert_int_equal(entry_encode_follower_token(&token, &entry), 0);
    m.body = entry.data;
    m.len = entry.len;
    assert_int_equal(decode(m, 0), ERR_CORRUPT);
    buf_close(&entry);
}

/* In protocol version 1, the type 9 is a refusal, and 6 is a bad request. */
static void an_old_follower_gets_a_refusal_that_it_can_read(void **state)
{
    static const uint8_t released[64] = {1, 9, 6};
    struct follower_message m = {.type = FOLLOWER_REFUSED,
                                 .number = FOLLOWER_TOO_OLD};
    struct buf out;

    (void)state;
    buf_init(&out, PACKET_BYTES_MAX);
    assert_int_equal(follower_message_encode(&m, &out), 0);
    assert_int_equal(out.len, sizeof released);
    assert_memory_equal(out.data, released, sizeof released);
    buf_close(&out);
    assert_int_equal(follower_message_decode(released, sizeof released, &m),
                     ERR_VERSION);
}

#define TEST(name) cmocka_unit_test(name)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_token_keeps_its_parts_and_gets_the_default_port),
        TEST(a_token_for_one_name_has_the_text_of_release_1_3_0),
        TEST(any_other_token_has_its_label_and_no_name),
        TEST(every_truncated_or_changed_token_is_refused),
        TEST(each_kind_of_defect_has_its_remedy),
        TEST(a_list_has_up_to_sixteen_valid_addresses),
        TEST(a_token_has_up_to_sixteen_valid_names_and_patterns),
        TEST(only_a_token_for_one_name_may_lack_its_tenures),
        TEST(a_record_keeps_all_its_fields),
        TEST(the_path_of_a_record_stays_within_the_directory),
        TEST(messages_beyond_their_limits_are_refused),
        TEST(a_feed_has_only_whole_entries_of_commits),
        TEST(an_old_follower_gets_a_refusal_that_it_can_read),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
