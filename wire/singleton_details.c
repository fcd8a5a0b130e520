#include "wire/singleton_details.h"

#include <string.h>

#include "base/bytes.h"

enum {
    HEAD_BYTES = 12,
    TAIL_BYTES = 10,
    STARTING = 1,
    SHORT_LEASE = 2,
    DIRECTORY = 8
};
enum { TAKES_REQUESTS = 1, NEEDS_NO_ROLE = 2, WORKS = 4, MIGRATING = 8 };

static void put_text(struct buf *out, const char *text)
{
    (void)buf_append(out, text, strlen(text) + 1);
}

static void put_application(struct buf *out, const struct application_report *a)
{
    uint8_t tail[TAIL_BYTES] = {
        (uint8_t)a->state,
        (uint8_t)(a->takes_requests * TAKES_REQUESTS +
                  a->needs_no_role * NEEDS_NO_ROLE + a->works * WORKS +
                  a->migrating * MIGRATING)};

    put_le32(tail + 2, a->placement);
    put_le32(tail + 6, a->units);
    put_text(out, a->name);
    (void)buf_append(out, tail, sizeof tail);
}

int singleton_details_encode(const struct singleton_details *d, struct buf *out)
{
    uint8_t head[HEAD_BYTES] = {0};

    head[1] = (uint8_t)(d->starting * STARTING + d->short_lease * SHORT_LEASE +
                        d->directories * DIRECTORY);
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
    if (d->holder[0] != '\0') {
        put_text(out, d->holder);
    }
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
    }
    return true;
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
    if (valid) {
        (void)take_text(&at, end, d.holder, sizeof d.holder);
        *out = d;
    }
    return valid;
}
