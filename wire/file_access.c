#include "wire/file_access.h"

#include "wire/pack.h"
#include "wire/unpack.h"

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
