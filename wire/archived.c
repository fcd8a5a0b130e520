#include "wire/archived.h"

#include "base/bytes.h"
#include "base/err.h"

#define LEVEL_MAX 9u

int archived_encode(const struct archived *report, struct buf *out)
{
    const struct archive_progress *p = &report->progress;
    uint8_t bytes[ARCHIVED_BYTES] = {
        [96] = (uint8_t)report->offer,
        report->asks,
        report->known,
        p->level,
        p->files[0],
        p->files[1],
        report->branch,
        (uint8_t)(p->claim + p->claimed * ARCHIVE_CLAIMS)};

    memcpy(bytes, report->db.b, 16);
    put_le64(bytes + 16, report->place);
    put_le64(bytes + 24, report->overdue);
    put_le64(bytes + 32, p->first);
    put_le64(bytes + 40, p->point);
    put_le64(bytes + 48, p->checksum);
    put_le64(bytes + 56, (uint64_t)p->time_ms);
    put_le64(bytes + 64, p->after[0]);
    put_le64(bytes + 72, p->after[1]);
    put_le64(bytes + 80, (uint64_t)p->full_ms);
    put_le64(bytes + 88, (uint64_t)p->prune_ms);
    return buf_append(out, bytes, sizeof bytes);
}

static bool is_time(int64_t ms)
{
    return ms >= 0 && ms < INT64_MAX / 2;
}

int archived_decode(const uint8_t *bytes, struct archived *out)
{
    const struct archive_progress p = {
        .first = get_le64(bytes + 32),
        .point = get_le64(bytes + 40),
        .checksum = get_le64(bytes + 48),
        .time_ms = (int64_t)get_le64(bytes + 56),
        .after = {get_le64(bytes + 64), get_le64(bytes + 72)},
        .full_ms = (int64_t)get_le64(bytes + 80),
        .prune_ms = (int64_t)get_le64(bytes + 88),
        .claim = bytes[103] % ARCHIVE_CLAIMS,
        .claimed = bytes[103] >= ARCHIVE_CLAIMS,
        .level = bytes[99],
        .files = {bytes[100], bytes[101]}};

    if (bytes[96] > OFFER_GOOD || bytes[97] > 1 || bytes[98] > 1 ||
        p.level > LEVEL_MAX || p.point > INT64_MAX || p.first > p.point ||
        p.after[0] > p.point || p.after[1] > p.point || !is_time(p.time_ms) ||
        !is_time(p.full_ms) || !is_time(p.prune_ms)) {
        return ERR_CORRUPT;
    }
    *out = (struct archived){.place = get_le64(bytes + 16),
                             .overdue = get_le64(bytes + 24),
                             .offer = (enum archive_offer)bytes[96],
                             .branch = bytes[102],
                             .asks = bytes[97] != 0,
                             .known = bytes[98] != 0,
                             .progress = p};
    memcpy(out->db.b, bytes, 16);
    return 0;
}
