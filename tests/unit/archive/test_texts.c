/* Times, S3 settings and S3 answers. No test here makes a request. */
#include <string.h>
#include <time.h>

#include "archive/s3_settings.h"
#include "archive/s3_sign.h"
#include "archive/s3_xml.h"
#include "archive/timestamp.h"
#include "base/err.h"
#include "tests/unit/folder.h"

#define NOON_MS INT64_C(1797336000000) /* 2026-12-15T12:00:00Z */

static void times_are_read_as_people_write_them(void **state)
{
    static const struct {
        const char *text;
        int64_t ms;
        bool local;
    } good[] = {{"2026-12-15T12:00:00Z", 0, false},
                {"2026-12-15t12:00:00.25z", 250, false},
                {"2026-12-15T12:00:00.123456789Z", 123, false},
                {"2026-12-15 07:00 -0500", 0, false},
                {"2026-12-15 17:30:01.000 +05:30", 1000, false},
                {"2026-12-15 12:00 UTC", 0, false},
                {"2026-12-15 13:00", 0, true},
                {"2026-12-16", 39600000, true},
                {"now", 0, false},
                {"10 minutes ago", -600000, false},
                {"1h30m ago", -5400000, false},
                {"2h ago", -7200000, false}};
    static const char *const bad[] = {"",
                                      "14:05",
                                      "2026-02-30 10:00",
                                      "2026-03-29 02:30", /* clocks skip it */
                                      "2026-12-15 24:00",
                                      "2026-12-15 12:00 CET",
                                      "2026-12-15 12:00:00.",
                                      "10 minutes",
                                      "1 month ago",
                                      "3M ago",
                                      "10 ago",
                                      "999999999 weeks ago"};
    char text[TIMESTAMP_BYTES];
    int64_t ms;
    bool local;

    (void)state;
    setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
    tzset();
    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        assert_true(timestamp_parse(good[i].text, NOON_MS, &ms, &local));
        assert_int_equal(ms - NOON_MS, good[i].ms);
        assert_int_equal(local, good[i].local);
    }
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        assert_false(timestamp_parse(bad[i], NOON_MS, &ms, NULL));
    }
    assert_string_equal(timestamp_utc(NOON_MS + 7, text),
                        "2026-12-15T12:00:00.007Z");
    assert_string_equal(timestamp_local(NOON_MS, text),
                        "2026-12-15 13:00:00.000 +01:00");
    assert_string_equal(timestamp_zone(NOON_MS, text), "CET");
}

static void the_address_follows_from_region_and_endpoint(void **state)
{
    struct s3_settings s = {.region = "eu-west-1"};
    char address[S3_ADDRESS_BYTES];

    (void)state;
    s3_settings_address(&s, "b", address);
    assert_string_equal(address, "https://b.s3.eu-west-1.amazonaws.com");
    s3_settings_address(&s, "a.b", address);
    assert_string_equal(address, "https://s3.eu-west-1.amazonaws.com/a.b");
    strcpy(s.endpoint, "http://127.0.0.1:9");
    s3_settings_address(&s, "b", address);
    assert_string_equal(address, "http://127.0.0.1:9/b");
}

static int load(const char *content, struct s3_settings *s, char why[512])
{
    char folder[FOLDER_MAX], path[FOLDER_MAX + 8];
    FILE *f;
    int rv;

    make_folder(folder);
    snprintf(path, sizeof path, "%s/keys", folder);
    f = fopen(path, "w");
    assert_non_null(f);
    fputs(content, f);
    fclose(f);
    rv = s3_settings_load(path, s, why, 512);
    drop_folder(folder);
    return rv;
}

static void keys_come_from_one_source_and_are_never_quoted(void **state)
{
    const char *bad[] = {"AWS_SECRET_ACCESS_KEY=hidden\n", "hidden\n",
                         "hidden=hidden\n",
                         "AWS_ENDPOINT_URL=http://me:hidden@127.0.0.1\n"};
    struct s3_settings s;
    char why[512];

    (void)state;
    setenv("AWS_ACCESS_KEY_ID", "env-id", 1);
    setenv("AWS_SECRET_ACCESS_KEY", "env-secret", 1);
    setenv("AWS_SESSION_TOKEN", "env-token", 1);
    setenv("AWS_REGION", "env-region", 1);
    assert_int_equal(load("# keys\nexport AWS_ACCESS_KEY_ID=\"id\"\r\n"
                          "AWS_SECRET_ACCESS_KEY = a/b+c=\n",
                          &s, why),
                     0);
    assert_string_equal(s.keys.id, "id");
    assert_string_equal(s.keys.secret, "a/b+c=");
    assert_string_equal(s.keys.token, "");
    assert_string_equal(s.region, "env-region");
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        assert_true(load(bad[i], &s, why) < 0);
        assert_null(strstr(why, "hidden"));
    }
}

static void keys_are_read_as_the_aws_tools_write_them(void **state)
{
    const char *forms[] = {
        ("export AWS_ACCESS_KEY_ID=id\nexport AWS_SECRET_ACCESS_KEY=s\nexport "
         "AWS_CREDENTIAL_EXPIRATION=2099-01-01T00:00:00+00:00\n"),
        ("[default]\naws_access_key_id = id\naws_secret_access_key = s\noutput "
         "= json\n[other]\naws_access_key_id = wrong\n"),
        "{\"AccessKeyId\": \"id\", \"SecretAccessKey\": \"s\"}",
        ("{\"Credentials\": {\"AccessKeyId\": \"id\", \"SecretAccessKey\": "
         "\"s\"}}")};
    struct s3_settings s;
    char why[512];

    (void)state;
    unsetenv("AWS_PROFILE");
    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        assert_int_equal(load(forms[i], &s, why), 0);
        assert_string_equal(s.keys.id, "id");
        assert_string_equal(s.keys.secret, "s");
    }
}

/* The expected signature was computed with Python's hmac module. */
static void an_encoded_plus_is_signed_unchanged(void **state)
{
    const struct s3_settings s = {.keys = {.id = "id", .secret = "s"},
                                  .region = "r"};
    const struct s3_header headers[] = {{"content-md5", ""}, {"host", "h"}};
    const struct s3_message m = {
        "GET",   "/b", "continuation-token=a%2Bb", "20260101T000000Z", "00",
        headers, 2};
    char out[S3_AUTHORIZATION_BYTES];

    (void)state;
    assert_true(s3_sign(&s, &m, out));
    assert_string_equal(
        out,
        "AWS4-HMAC-SHA256 Credential=id/20260101/r/s3/aws4_request, "
        "SignedHeaders=host, "
        "Signature="
        "86a9e017fab09de01cd1345f97094ca073423defdf852d46ad080769d3475d42");
}

static int note(void *arg, const struct storage_entry *entry)
{
    char *seen = arg;

    sprintf(seen + strlen(seen), "%s:%d:%d ", entry->name, entry->is_directory,
            (int)entry->bytes);
    return 0;
}

static void only_a_complete_listing_counts(void **state)
{
    char page[] =
        "<ListBucketResult><Prefix>p/</Prefix><IsTruncated>true</IsTruncated>"
        "<NextContinuationToken>a&amp;b</NextContinuationToken>"
        "<Contents><Key>p/</Key><Size>0</Size></Contents>"
        "<Contents><Key>p/x</Key><Size>3</Size></Contents>"
        "<CommonPrefixes><Prefix>p/d/</Prefix></CommonPrefixes>"
        "</ListBucketResult>";
    char no_token[] =
        "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>";
    char html[] = "<html>Welcome</html>", seen[64] = "", token[S3_TOKEN_BYTES];

    (void)state;
    assert_int_equal(s3_xml_listing(page, "p/", note, seen, token), 0);
    assert_string_equal(seen, "x:0:3 d:1:0 ");
    assert_string_equal(token, "a&b");
    assert_int_equal(s3_xml_listing(page, "q/", note, seen, token),
                     ERR_CORRUPT);
    assert_int_equal(s3_xml_listing(no_token, "", note, seen, token),
                     ERR_CORRUPT);
    assert_int_equal(s3_xml_listing(html, "", note, seen, token), ERR_CORRUPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(times_are_read_as_people_write_them),
        cmocka_unit_test(the_address_follows_from_region_and_endpoint),
        cmocka_unit_test(keys_come_from_one_source_and_are_never_quoted),
        cmocka_unit_test(keys_are_read_as_the_aws_tools_write_them),
        cmocka_unit_test(an_encoded_plus_is_signed_unchanged),
        cmocka_unit_test(only_a_complete_listing_counts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
