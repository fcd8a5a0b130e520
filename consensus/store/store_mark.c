#include "consensus/store/store_mark.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sqlite3.h>
#include <stdio.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/bytes.h"
#include "base/new_file.h"

/* Each slot has its own sector. Slot 0 holds the limits. */
#define SLOT_DISTANCE 512
#define SLOT_BYTES 32

struct slot {
    uint64_t starts, first, second;
};

static int sqlite_code_of(int error)
{
    return error == ENOSPC || error == EDQUOT ? SQLITE_FULL : SQLITE_IOERR;
}

/* The seed ties a slot to its store and its position. */
static uint64_t slot_checksum(const struct mark *m, unsigned number,
                              const uint8_t *bytes)
{
    uint64_t seed = XXH3_64bits(m->store.b, sizeof m->store.b) + number;

    return XXH3_64bits_withSeed(bytes + 8, SLOT_BYTES - 8, seed);
}

static struct slot decode_slot(const struct mark *m, const uint8_t *file,
                               unsigned number)
{
    const uint8_t *bytes = file + (size_t)number * SLOT_DISTANCE;

    if (get_le64(bytes) != slot_checksum(m, number, bytes)) {
        return (struct slot){0};
    }
    return (struct slot){get_le64(bytes + 8), get_le64(bytes + 16),
                         get_le64(bytes + 24)};
}

static int write_slot(const struct mark *m, unsigned number, struct slot slot)
{
    uint8_t bytes[SLOT_BYTES];
    ssize_t n;

    put_le64(bytes + 8, slot.starts);
    put_le64(bytes + 16, slot.first);
    put_le64(bytes + 24, slot.second);
    put_le64(bytes, slot_checksum(m, number, bytes));
    n = pwrite(m->fd, bytes, sizeof bytes, (off_t)number * SLOT_DISTANCE);
    return n == (ssize_t)sizeof bytes ? SQLITE_OK
                                      : sqlite_code_of(n < 0 ? errno : ENOSPC);
}

static int read_slots(struct mark *m, const struct store_identity *id)
{
    uint8_t file[(1 + MARK_PROGRESS_COUNT) * SLOT_DISTANCE] = {0};
    struct slot limits;

    if (pread(m->fd, file, sizeof file, 0) < 0) {
        return -errno;
    }
    limits = decode_slot(m, file, 0);

    /* A release that keeps no mark may have used the store since. */
    if (limits.starts != id->starts &&
        store_start_count(limits.starts) <= store_start_count(id->starts)) {
        return 0;
    }
    m->limits =
        (struct mark_limits){limits.starts, limits.first, limits.second};
    for (unsigned i = 0; i < MARK_PROGRESS_COUNT; i++) {
        struct slot progress = decode_slot(m, file, 1 + i);
        m->found[i] = progress.starts == limits.starts ? progress.first : 0;
    }
    return 0;
}

int mark_open(struct mark *m, const char *folder,
              const struct store_identity *id)
{
    char path[PATH_MAX + 16];
    int rv;

    *m = (struct mark){.store = id->store};
    snprintf(path, sizeof path, "%s/store.mark", folder);
    m->fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (m->fd < 0) {
        return sqlite_code_of(errno);
    }
    m->open = true;
    rv = read_slots(m, id);
    if (rv == 0 && m->limits.starts == 0) {
        rv = folder_sync_of(path); /* The file may be new. */
    }
    return rv == 0 ? SQLITE_OK : sqlite_code_of(-rv);
}

void mark_close(struct mark *m)
{
    if (m->open) {
        close(m->fd);
        m->open = false;
    }
}

int mark_set_limits(struct mark *m, const struct mark_limits *limits)
{
    int rv = write_slot(
        m, 0, (struct slot){limits->starts, limits->term, limits->shards});

    if (rv == SQLITE_OK && fdatasync(m->fd) != 0) {
        rv = sqlite_code_of(errno);
    }
    if (rv != SQLITE_OK) {
        return rv;
    }
    /* Another thread may be reading `starts`, which changes only at a start. */
    if (m->limits.starts != limits->starts) {
        m->limits.starts = limits->starts;
    }
    m->limits.term = limits->term;
    m->limits.shards = limits->shards;
    return SQLITE_OK;
}

int mark_cover(struct mark *m, const struct list *writes)
{
    struct mark_limits next = m->limits;

    for (const struct list *l = writes->next; l != writes; l = l->next) {
        const struct store_write *w = LIST_ENTRY(l, struct store_write, link);
        if (w->kind == STORE_META && w->term > next.term) {
            next.term = w->term + MARK_TERM_HEADROOM;
        } else if (w->kind == STORE_GROUPS && w->shards > next.shards) {
            next.shards = w->shards;
        }
    }
    return next.term == m->limits.term && next.shards == m->limits.shards
               ? SQLITE_OK
               : mark_set_limits(m, &next);
}

void mark_note(const struct mark *m, enum mark_progress which, uint64_t value)
{
    if (m->open && m->limits.starts != 0) {
        (void)write_slot(m, 1 + (unsigned)which,
                         (struct slot){m->limits.starts, value, 0});
    }
}
