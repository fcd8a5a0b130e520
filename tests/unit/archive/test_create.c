/* Create-only uploads and their probe, in a directory and in a bucket. */
#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/syscall.h>

#include "archive/storage.h"
#include "base/clock.h"
#include "base/err.h"
#include "tests/unit/archive/mock_server.h"

#define MULTIPART_BYTES ((64u << 20) + 1)

/* The bucket has space for one object, whatever its key. */
static struct {
    _Atomic enum { ENFORCES, IGNORES, REFUSES, REFUSES_ALL, DENIES } mode;
    atomic_bool exists, loses_answer, collides, fails_reads, is_uploading;
    /* It refuses a change within a second of the last one. */
    atomic_bool limits_writes;
    uint64_t changed_ms;
    struct buf object, parts;
} bucket;

static bool lacks_noreplace, lacks_links;
static char folder[FOLDER_MAX];

int limited_rename(int from_dir, const char *from, int to_dir, const char *to,
                   unsigned flags) __asm__("renameat2");
int limited_rename(int from_dir, const char *from, int to_dir, const char *to,
                   unsigned flags)
{
    errno = EINVAL;
    return lacks_noreplace
               ? -1
               : (int)syscall(SYS_renameat2, from_dir, from, to_dir, to, flags);
}

int limited_link(const char *from, const char *to) __asm__("link");
int limited_link(const char *from, const char *to)
{
    errno = EPERM;
    return lacks_links ? -1 : linkat(AT_FDCWD, from, AT_FDCWD, to, 0);
}

static bool exceeds_write_limit(void)
{
    if (bucket.limits_writes && clock_ms() < bucket.changed_ms + 1000) {
        return true;
    }
    bucket.changed_ms = bucket.limits_writes ? clock_ms() : 0;
    return false;
}

static struct mock_answer store(bool conditional, const void *bytes, size_t len)
{
    if (bucket.mode == DENIES) {
        return MOCK_ERROR(403, "AccessDenied");
    }
    if (bucket.mode == REFUSES_ALL || (conditional && bucket.mode == REFUSES)) {
        return MOCK_ERROR(501, "NotImplemented");
    }
    if (atomic_exchange(&bucket.collides, false)) {
        return MOCK_ERROR(409, "ConditionalRequestConflict");
    }
    if (conditional && bucket.exists && bucket.mode == ENFORCES) {
        return MOCK_ERROR(412, "PreconditionFailed");
    }
    buf_reset(&bucket.object);
    (void)buf_append(&bucket.object, bytes, len);
    bucket.exists = true;
    return mock_text(
        atomic_exchange(&bucket.loses_answer, false) ? 0 : 200,
        "<CompleteMultipartUploadResult></CompleteMultipartUploadResult>");
}

static struct mock_answer mock_serve(const struct mock_request *r)
{
    bool conditional = same(mock_header(r, "If-None-Match"), "*");

    if (same(r->method, "GET")) {
        return bucket.fails_reads
                   ? MOCK_ERROR(403, "AccessDenied")
                   : (struct mock_answer){200, (const char *)bucket.object.data,
                                          bucket.object.len};
    }
    if (exceeds_write_limit()) {
        return MOCK_ERROR(429, "SlowDown");
    }
    if (same(r->method, "DELETE")) {
        bucket.exists = bucket.exists && mock_has_parameter(r, "uploadId");
        return mock_text(204, "");
    }
    if (mock_has_parameter(r, "uploads")) {
        buf_reset(&bucket.parts);
        bucket.is_uploading = true;
        return mock_text(conditional ? 501 : 200, "<UploadId>1</UploadId>");
    }
    if (mock_has_parameter(r, "partNumber")) {
        (void)buf_append(&bucket.parts, r->body, r->len);
        return mock_text(conditional ? 501 : 200, "");
    }
    if (mock_has_parameter(r, "uploadId")) {
        return atomic_exchange(&bucket.is_uploading, false)
                   ? store(conditional, bucket.parts.data, bucket.parts.len)
                   : MOCK_ERROR(404, "NoSuchUpload");
    }
    return store(conditional, r->body, r->len);
}

static int open_storage(const char *url, void **state)
{
    char why[256];

    return storage_open(url, NULL, (struct storage **)state, why, sizeof why);
}

static int open_bucket(void **state)
{
    mock_reset_environment();
    setenv("AWS_ACCESS_KEY_ID", "id", 1);
    setenv("AWS_SECRET_ACCESS_KEY", "secret", 1);
    bucket.mode = ENFORCES;
    bucket.exists = bucket.fails_reads = bucket.limits_writes = false;
    return open_storage("s3://b/p", state);
}

static int close_bucket(void **state)
{
    storage_close(*state);
    return 0;
}

static int open_directory(void **state)
{
    lacks_noreplace = lacks_links = false;
    make_folder(folder);
    return open_storage(folder, state);
}

static int close_directory(void **state)
{
    storage_close(*state);
    drop_folder(folder);
    return 0;
}

static void check_first_writer_wins(struct storage *s)
{
    assert_int_equal(storage_probe_condition(s, "probe"),
                     STORAGE_CONDITION_ENFORCED);
    assert_int_equal(storage_create_text(s, "key", "one"), 0);
    assert_int_equal(storage_create_text(s, "key", "two"), ERR_CONFLICT);
    assert_int_equal(storage_create_text(s, "key", "on"), ERR_CONFLICT);
    assert_int_equal(storage_create_text(s, "key", "one more"), ERR_CONFLICT);
    assert_int_equal(storage_create_text(s, "key", "one"), 0);
    assert_int_equal(storage_put_text(s, "key", "two"), 0);
    assert_int_equal(storage_create_text(s, "key", "one"), ERR_CONFLICT);
    assert_int_equal(storage_delete(s, "key"), 0);
}

static void a_directory_needs_either_links_or_exclusive_renames(void **state)
{
    lacks_links = true;
    check_first_writer_wins(*state);
    lacks_noreplace = true;
    assert_int_equal(storage_probe_condition(*state, "probe"),
                     STORAGE_CONDITION_REFUSED);
    lacks_links = false;
    check_first_writer_wins(*state);
    assert_int_equal(rmdir(folder), 0); /* No temporary file is left. */
    assert_int_equal(storage_probe_condition(*state, "probe"),
                     STORAGE_CONDITION_UNKNOWN);
}

static void the_first_writer_wins_in_a_bucket(void **state)
{
    check_first_writer_wins(*state);
}

static void a_retry_recognizes_its_own_object(void **state)
{
    bucket.collides = bucket.loses_answer = true;
    assert_int_equal(storage_create_text(*state, "key", "one"), 0);
    assert_false(bucket.loses_answer);
}

static void an_unreadable_object_is_neither_ours_nor_a_conflict(void **state)
{
    bucket.loses_answer = bucket.fails_reads = true;
    assert_int_equal(storage_create_text(*state, "key", "one"), ERR_IO);
    bucket.fails_reads = false;
    assert_int_equal(storage_create_text(*state, "key", "one"), 0);
}

static void a_multipart_upload_is_conditional_at_its_completion(void **state)
{
    struct storage_source source = {.fd = memfd_create("large", 0),
                                    .bytes = MULTIPART_BYTES};

    assert_int_equal(storage_write_at(source.fd, "a", 1, source.bytes - 1), 0);
    bucket.loses_answer = true;
    assert_int_equal(storage_create(*state, "key", &source), 0);
    assert_int_equal(storage_write_at(source.fd, "b", 1, source.bytes - 1), 0);
    assert_int_equal(storage_create(*state, "key", &source), ERR_CONFLICT);
    close(source.fd);
}

static void the_probe_tells_the_kinds_of_bucket_apart(void **state)
{
    static const enum storage_condition expected[] = {
        [ENFORCES] = STORAGE_CONDITION_ENFORCED,
        [IGNORES] = STORAGE_CONDITION_IGNORED,
        [REFUSES] = STORAGE_CONDITION_REFUSED,
        [REFUSES_ALL] = STORAGE_CONDITION_UNKNOWN,
        [DENIES] = STORAGE_CONDITION_UNKNOWN};
    struct storage *s = *state;

    for (unsigned mode = ENFORCES; mode <= DENIES; mode++) {
        bucket.mode = mode;
        bucket.loses_answer = mode <= REFUSES;
        assert_int_equal(storage_probe_condition(s, "probe"), expected[mode]);
        assert_false(bucket.exists);
    }
    assert_non_null(strstr(s->why, "403 AccessDenied"));
}

static void the_probe_passes_with_one_write_a_second(void **state)
{
    struct storage *s = *state;

    s->attempts = 3; /* The node's archiver makes no more. */
    bucket.limits_writes = true;
    assert_int_equal(storage_probe_condition(s, "probe"),
                     STORAGE_CONDITION_ENFORCED);
    assert_false(bucket.exists);
    bucket.mode = IGNORES;
    assert_int_equal(storage_probe_condition(s, "probe"),
                     STORAGE_CONDITION_IGNORED);
    assert_false(bucket.exists);
}

#define IN_BUCKET(test) \
    cmocka_unit_test_setup_teardown(test, open_bucket, close_bucket)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            a_directory_needs_either_links_or_exclusive_renames, open_directory,
            close_directory),
        IN_BUCKET(the_first_writer_wins_in_a_bucket),
        IN_BUCKET(a_retry_recognizes_its_own_object),
        IN_BUCKET(an_unreadable_object_is_neither_ours_nor_a_conflict),
        IN_BUCKET(a_multipart_upload_is_conditional_at_its_completion),
        IN_BUCKET(the_probe_tells_the_kinds_of_bucket_apart),
        IN_BUCKET(the_probe_passes_with_one_write_a_second)};

    buf_init(&bucket.object, MULTIPART_BYTES);
    buf_init(&bucket.parts, MULTIPART_BYTES);
    return cmocka_run_group_tests(tests, mock_start, mock_stop);
}
