/* Encoders for the entries that only the logs of earlier releases contain.
 * They append to an empty buffer, and return the decoder's verdict. */
#ifndef TESTS_UNIT_WIRE_OLD_ENTRIES_H
#define TESTS_UNIT_WIRE_OLD_ENTRIES_H

#include "wire/entry.h"
#include "wire/pack.h"

static inline int old_entry_verdict(const struct buf *out)
{
    struct entry e;

    return out->err != 0 ? out->err : entry_decode(out->data, out->len, &e);
}

static inline int entry_encode_enroll(const struct entry_enroll *e,
                                      struct buf *out)
{
    pack_array(out, 8);
    pack_uint(out, ENTRY_ENROLL);
    pack_uint(out, ENTRY_VERSION);
    pack_str(out, e->name);
    pack_bin(out, e->db.b, sizeof e->db.b);
    pack_uint(out, e->node);
    pack_uint(out, e->page_size);
    pack_uint(out, e->pages);
    pack_uint(out, e->checksum);
    return old_entry_verdict(out);
}

static inline int entry_encode_drop(const struct entry_holds *e,
                                    struct buf *out)
{
    pack_array(out, 4);
    pack_uint(out, ENTRY_DROP);
    pack_uint(out, ENTRY_VERSION);
    pack_bin(out, e->db.b, sizeof e->db.b);
    pack_uint(out, e->node);
    return old_entry_verdict(out);
}

#endif
