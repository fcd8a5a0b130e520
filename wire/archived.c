#include "wire/archived.h"

#include "base/bytes.h"
#include "base/err.h"

int archive_place_encode(const struct archive_place *place, struct buf *out)
{
    uint8_t bytes[ARCHIVE_PLACE_BYTES] = {[40] = place->is_failing};

    put_le64(bytes, place->url);
    put_le64(bytes + 8, place->timeline);
    put_le64(bytes + 16, place->depth);
    put_le64(bytes + 24, place->number);
    put_le64(bytes + 32, place->checksum);
    return buf_append(out, bytes, sizeof bytes);
}

int archive_place_decode(const uint8_t *bytes, struct archive_place *out)
{
    if (bytes[40] > 1) {
        return ERR_CORRUPT;
    }
    *out = (struct archive_place){.url = get_le64(bytes),
                                  .timeline = get_le64(bytes + 8),
                                  .depth = get_le64(bytes + 16),
                                  .number = get_le64(bytes + 24),
                                  .checksum = get_le64(bytes + 32),
                                  .is_failing = bytes[40] != 0};
    return 0;
}

int archived_encode(const struct archived *report, struct buf *out)
{
    uint8_t bytes[ARCHIVED_BYTES] = {[40] = report->offer, report->asks};

    memcpy(bytes, report->db.b, 16);
    put_le64(bytes + 16, report->overdue);
    put_le64(bytes + 24, report->point);
    put_le64(bytes + 32, (uint64_t)report->since_ms);
    put_le64(bytes + 42, report->state.next_txid);
    put_le64(bytes + 50, report->state.history);
    put_le64(bytes + 58, report->state.checksum);
    put_le64(bytes + 66, (uint64_t)report->state.time_ms);
    return buf_append(out, bytes, sizeof bytes);
}

int archived_decode(const uint8_t *bytes, struct archived *out)
{
    if (bytes[40] > OFFER_GOOD || bytes[41] > 1 ||
        get_le64(bytes + 32) > INT64_MAX / 8) {
        return ERR_CORRUPT;
    }
    *out = (struct archived){.overdue = get_le64(bytes + 16),
                             .point = get_le64(bytes + 24),
                             .since_ms = (int64_t)get_le64(bytes + 32),
                             .offer = bytes[40],
                             .asks = bytes[41] != 0};
    out->state =
        (struct archived_state){.next_txid = get_le64(bytes + 42),
                                .history = get_le64(bytes + 50),
                                .checksum = get_le64(bytes + 58),
                                .time_ms = (int64_t)get_le64(bytes + 66)};
    memcpy(out->db.b, bytes, 16);
    return 0;
}
