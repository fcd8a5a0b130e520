#include "wire/link_report.h"

#include "base/bytes.h"
#include "base/err.h"
#include "base/limits.h"

void link_report_encode(const struct link_report *r,
                        uint8_t out[LINK_REPORT_BYTES])
{
    put_le64(out, r->sent_us);
    put_le64(out + 8, r->echo_us);
    put_le32(out + 16, r->voters | (uint32_t)r->replicas << 16);
    put_le32(out + 20, r->flags | (uint32_t)r->stretch << 16);
}

int link_report_decode(const void *bytes, size_t len, struct link_report *out)
{
    const uint8_t *p = bytes;
    struct link_report r;

    if (len < LINK_REPORT_BYTES) {
        return ERR_CORRUPT;
    }
    r = (struct link_report){.sent_us = get_le64(p),
                             .echo_us = get_le64(p + 8),
                             .voters = (uint16_t)get_le32(p + 16),
                             .replicas = (uint16_t)(get_le32(p + 16) >> 16),
                             .flags = (uint16_t)get_le32(p + 20),
                             .stretch = (uint16_t)(get_le32(p + 20) >> 16)};
    if (r.voters + r.replicas > NODES_MAX) {
        return ERR_CORRUPT;
    }
    *out = r;
    return 0;
}
