#include "wire/file_access.h"

#include "base/bytes.h"
#include "wire/pack.h"
#include "wire/unpack.h"

/* The first four bytes of a marked id, apart from the group's permissions. */
#define ID_MARK 0x76697280u
#define GROUP_BITS 0060u

struct file_access file_access_of(const struct file_access *recorded,
                                  const struct uuid *id)
{
    uint32_t head = get_le32(id->b);

    if (recorded->mode != 0 || (head & ~GROUP_BITS) != ID_MARK) {
        return *recorded;
    }
    return (struct file_access){.mode = 0600u | (head & GROUP_BITS)};
}

void file_access_pack(struct buf *out, const struct file_access *access)
{
    pack_array(out, 2);
    pack_uint(out, access->mode);
    pack_str(out, access->owner);
}

void file_access_unpack(struct unpack *u, struct file_access *access)
{
    unpack_array_of(u, 2);
    access->mode = (uint32_t)unpack_uint(u, 0777);
    unpack_str(u, access->owner, sizeof access->owner);
    unpack_leave(u);
}
