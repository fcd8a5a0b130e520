/* MESSAGE_EXTENSION: a message that decodes must encode to the same bytes. */
#include "tests/fuzz/fuzz.h"
#include "wire/extension.h"
#include "wire/file_message.h"
#include "wire/follower_address.h"
#include "wire/lock_holder.h"
#include "wire/singleton_report.h"

static void check_singleton(const struct extension *e)
{
    struct singleton_report report, again;
    struct extension encoded;
    struct buf out;

    if (singleton_report_decode(e->body, e->len, &report) != 0) {
        return;
    }
    buf_init(&out, 2 * sizeof report);
    CHECK(singleton_report_encode(&report, &out) == 0);
    CHECK(extension_decode(out.data, out.len, &encoded) == 0);
    CHECK(singleton_report_decode(encoded.body, encoded.len, &again) == 0);
    CHECK(memcmp(again.details.problems, report.details.problems,
                 sizeof report.details.problems) == 0);
    CHECK(again.serving == report.serving &&
          strcmp(again.name, report.name) == 0 &&
          strcmp(again.unfit, report.unfit) == 0);
    buf_close(&out);
}

static void check_files(const struct extension *e)
{
    struct file_message m, again;
    struct extension encoded;
    struct buf out;

    if (file_message_decode(e->body, e->len, &m) != 0) {
        return;
    }
    buf_init(&out, e->len + sizeof e->subtype);
    CHECK(file_message_encode(&m, &out) == 0);
    CHECK(extension_decode(out.data, out.len, &encoded) == 0);
    CHECK(file_message_decode(encoded.body, encoded.len, &again) == 0);
    CHECK(again.kind == m.kind && uuid_equal(&again.db, &m.db) &&
          strcmp(again.name, m.name) == 0 && strcmp(again.path, m.path) == 0);
    buf_close(&out);
}

static void check_follower_address(const struct extension *e)
{
    struct follower_address m, again;
    struct extension encoded;
    struct buf out;

    if (follower_address_decode(e->body, e->len, &m) != 0) {
        return;
    }
    buf_init(&out, e->len + sizeof e->subtype);
    CHECK(follower_address_encode(&m, &out) == 0);
    CHECK(extension_decode(out.data, out.len, &encoded) == 0);
    CHECK(follower_address_decode(encoded.body, encoded.len, &again) == 0);
    CHECK(again.wants_reply == m.wants_reply &&
          again.followers == m.followers && strcmp(again.bind, m.bind) == 0);
    buf_close(&out);
}

static void check_lock_holder(const struct extension *e)
{
    struct lock_holder_message m, again;
    struct extension encoded;
    struct buf out;

    if (e->subtype != EXTENSION_LOCK_HOLDER ||
        lock_holder_decode(e->body, e->len, &m) != 0) {
        return;
    }
    buf_init(&out, e->len + sizeof e->subtype);
    CHECK(lock_holder_encode(&m, &out) == 0);
    CHECK(extension_decode(out.data, out.len, &encoded) == 0);
    CHECK(lock_holder_decode(encoded.body, encoded.len, &again) == 0);
    CHECK(uuid_equal(&again.db, &m.db) && again.held_ms == m.held_ms &&
          again.is_open == m.is_open && strcmp(again.program, m.program) == 0);
    buf_close(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct extension e;
    uint64_t features;
    struct buf out;

    if (extension_decode(data, size, &e) != 0) {
        return 0;
    }
    check_singleton(&e);
    check_files(&e);
    check_lock_holder(&e);
    check_follower_address(&e);
    buf_init(&out, size);
    if (e.subtype == EXTENSION_FEATURES &&
        extension_decode_features(e.body, e.len, &features) == 0) {
        CHECK(extension_encode_features(features, &out) == 0);
        e.body += sizeof features;
        e.len -= sizeof features;
    } else {
        CHECK(extension_begin(e.subtype, &out) == 0);
    }
    CHECK(buf_append(&out, e.body, e.len) == 0);
    check_equal(&out, data, size);
    buf_close(&out);
    return 0;
}
