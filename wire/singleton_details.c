/* A singleton is an application that runs on one host at a time, and its
 * supervisor is the process that competes for that role on each host. The
 * details are encoded in this order, and each text ends with a zero byte:
 *
 * 1. A head of 12 bytes. It begins with a zero byte, which ends the message's
 *    own text.
 * 2. The texts: the address of -forward, the failure, the local files, and one
 *    for each kind of problem.
 * 3. The application's name, and 10 bytes with its state, flags and digests.
 * 4. The holder's name, and optionally the companion's observations.
 * 5. The sender's release. Its 4 bytes are too few to be observations.
 *
 * Release 1.3.0 can send fewer parts, so the decoder accepts input that ends
 * between two of them, and leaves the remaining fields zero. It ignores any
 * bytes after the last part that it knows. */
#include "wire/singleton_details.h"

#include <string.h>

#include "base/bytes.h"
#include "base/version.h"

enum {
    HEAD_BYTES = 12,
    TAIL_BYTES = 10,
    OBSERVED_BYTES = 37 + 4 * APPLICATION_VERSIONS,
    STARTING = 1,
    SHORT_LEASE = 2,
    SINCE_1_2 = 4, /* Release 1.3.0 needs this flag. */
    DIRECTORY = 8
};
enum {
    TAKES_REQUESTS = 1,
    NEEDS_NO_ROLE = 2,
    WORKS = 4,
    MIGRATING = 8,
    IS_JOB = 16,
    IS_SERVER = 32
};
enum {
    HAS_IMAGES = 1,
    CONFIRMED = 2,
    DRILL_FAILED = 4,
    HAS_FAILED = 8,
    USES_DATABASE = 16
};

static void put_text(struct buf *out, const char *text)
{
    (void)buf_append(out, text, strlen(text) + 1);
}

static void put_u32(struct buf *out, uint32_t value)
{
    uint8_t bytes[4];

    put_le32(bytes, value);
    (void)buf_append(out, bytes, sizeof bytes);
}

static void put_application(struct buf *out, const struct application_report *a)
{
    uint8_t tail[TAIL_BYTES] = {
        (uint8_t)a->state,
        (uint8_t)(a->takes_requests * TAKES_REQUESTS +
                  a->needs_no_role * NEEDS_NO_ROLE + a->works * WORKS +
                  a->migrating * MIGRATING + a->is_job * IS_JOB +
                  a->is_server * IS_SERVER)};

    put_le32(tail + 2, a->placement);
    put_le32(tail + 6, a->units);
    put_text(out, a->name);
    (void)buf_append(out, tail, sizeof tail);
}

static void put_observations(struct buf *out,
                             const struct application_observations *o)
{
    uint8_t fields[OBSERVED_BYTES] = {
        (uint8_t)(o->has_images * HAS_IMAGES + o->confirmed * CONFIRMED +
                  o->drill.failed * DRILL_FAILED +
                  o->history.has_failed * HAS_FAILED +
                  o->uses_database * USES_DATABASE)};

    put_le64(fields + 1, o->drill_token);
    put_le64(fields + 9, o->drill.token);
    put_le64(fields + 17, o->history.installed_s);
    put_le64(fields + 25, o->history.worked_s);
    put_le32(fields + 33, o->history.worked_version);
    for (size_t i = 0; i < APPLICATION_VERSIONS; i++) {
        put_le32(fields + 37 + 4 * i, o->history.versions[i]);
    }
    (void)buf_append(out, fields, sizeof fields);
    put_text(out, o->drill.log);
    put_u32(out, o->check);
}

int singleton_details_encode(const struct singleton_details *d, struct buf *out)
{
    uint8_t head[HEAD_BYTES] = {0};

    head[1] = (uint8_t)(d->starting * STARTING + d->short_lease * SHORT_LEASE +
                        SINCE_1_2 + d->directories * DIRECTORY);
    put_le16(head + 2, d->forward.port);
    put_le64(head + 4, d->failed);
    (void)buf_append(out, head, sizeof head);
    put_text(out, d->forward.ip);
    put_text(out, d->failure);
    put_text(out, d->local_files);
    for (unsigned i = 0; i < SINGLETON_PROBLEMS; i++) {
        put_text(out, d->problems[i]);
    }
    put_application(out, &d->application);
    put_text(out, d->holder);
    if (d->observed.present) {
        put_observations(out, &d->observed);
    }
    put_u32(out, version_release());
    return out->err;
}

/* A text that the sender does not know yet stays empty. */
static bool take_text(const uint8_t **at, const uint8_t *end, char *out,
                      size_t size)
{
    size_t left = (size_t)(end - *at), len = strnlen((const char *)*at, left);

    if (len == left || len >= size) {
        return left == 0;
    }
    memcpy(out, *at, len);
    *at += len + 1;
    return true;
}

static bool take_application(const uint8_t **at, const uint8_t *end,
                             struct application_report *a)
{
    if (!take_text(at, end, a->name, sizeof a->name)) {
        return false;
    }
    if (a->name[0] != '\0' && !application_name_valid(a->name)) {
        return false;
    }
    if (end - *at >= TAIL_BYTES) {
        const uint8_t *tail = *at;

        *at += TAIL_BYTES;
        a->placement = get_le32(tail + 2);
        a->units = get_le32(tail + 6);
        a->state = tail[0] < APPLICATION_STATES ? tail[0] : APPLICATION_UNKNOWN;
        a->takes_requests = (tail[1] & TAKES_REQUESTS) != 0;
        a->needs_no_role = (tail[1] & NEEDS_NO_ROLE) != 0;
        a->works = (tail[1] & WORKS) != 0;
        a->migrating = (tail[1] & MIGRATING) != 0;
        a->is_job = (tail[1] & IS_JOB) != 0;
        a->is_server = (tail[1] & IS_SERVER) != 0;
    }
    return true;
}

/* Returns where the next part begins. */
static const uint8_t *take_observations(const uint8_t *at, const uint8_t *end,
                                        struct application_observations *o)
{
    if (end - at < OBSERVED_BYTES) {
        return at;
    }
    o->present = true;
    o->has_images = (at[0] & HAS_IMAGES) != 0;
    o->confirmed = (at[0] & CONFIRMED) != 0;
    o->drill.failed = (at[0] & DRILL_FAILED) != 0;
    o->history.has_failed = (at[0] & HAS_FAILED) != 0;
    o->uses_database = (at[0] & USES_DATABASE) != 0;
    o->drill_token = get_le64(at + 1);
    o->drill.token = get_le64(at + 9);
    o->history.installed_s = get_le64(at + 17);
    o->history.worked_s = get_le64(at + 25);
    o->history.worked_version = get_le32(at + 33);
    for (size_t i = 0; i < APPLICATION_VERSIONS; i++) {
        o->history.versions[i] = get_le32(at + 37 + 4 * i);
    }
    at += OBSERVED_BYTES;
    if (take_text(&at, end, o->drill.log, sizeof o->drill.log) &&
        end - at >= 4) {
        o->check = get_le32(at);
        return at + 4;
    }
    return end;
}

bool singleton_details_decode(const void *text, size_t len,
                              struct singleton_details *out)
{
    const uint8_t *at = memchr(text, 0, len);
    const uint8_t *end = (const uint8_t *)text + len;
    struct singleton_details d = {.failed = 0};
    bool valid;

    *out = d;
    if (at == NULL || end - at < HEAD_BYTES) {
        return false;
    }
    d.starting = (at[1] & STARTING) != 0;
    d.short_lease = (at[1] & SHORT_LEASE) != 0;
    d.release = (at[1] & SINCE_1_2) != 0 ? 0 : 1; /* 1 is too old. */
    d.directories = at[1] / DIRECTORY;
    d.forward.port = get_le16(at + 2);
    d.failed = get_le64(at + 4);
    at += HEAD_BYTES;
    valid = take_text(&at, end, d.forward.ip, sizeof d.forward.ip) &&
            take_text(&at, end, d.failure, sizeof d.failure) &&
            take_text(&at, end, d.local_files, sizeof d.local_files);
    for (unsigned i = 0; valid && i < SINGLETON_PROBLEMS; i++) {
        valid = take_text(&at, end, d.problems[i], sizeof d.problems[i]);
    }
    valid = valid && take_application(&at, end, &d.application);
    if (valid && take_text(&at, end, d.holder, sizeof d.holder)) {
        at = take_observations(at, end, &d.observed);
        d.release = end - at >= 4 ? get_le32(at) : d.release;
    }
    if (valid) {
        *out = d;
    }
    return valid;
}
