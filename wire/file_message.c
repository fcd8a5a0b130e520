#include "wire/file_message.h"

#include "wire/extension.h"
#include "wire/pack.h"
#include "wire/unpack.h"

#define FIELDS 4

int file_message_encode(const struct file_message *m, struct buf *out)
{
    (void)extension_begin(EXTENSION_FILES, out);
    pack_array(out, FIELDS);
    pack_uint(out, m->kind);
    pack_bin(out, m->db.b, sizeof m->db.b);
    pack_str(out, m->name);
    pack_str(out, m->path);
    return out->err;
}

int file_message_decode(const void *body, size_t len, struct file_message *m)
{
    struct unpack u;

    unpack_init(&u, body, len);
    unpack_array_of(&u, FIELDS);
    m->kind = (enum file_message_kind)unpack_uint(&u, FILE_MESSAGE_CONFLICT);
    unpack_bin_exact(&u, m->db.b, sizeof m->db.b);
    unpack_str(&u, m->name, sizeof m->name);
    unpack_str(&u, m->path, sizeof m->path);
    unpack_leave(&u);
    return unpack_end(&u);
}
