#include "wire/lock_holder.h"

#include <string.h>
#include <sys/param.h>

#include "base/bytes.h"
#include "base/err.h"
#include "wire/extension.h"

#define HELD_AT sizeof(struct uuid)
#define FLAGS_AT (HELD_AT + 4)
#define PROGRAM_AT (FLAGS_AT + 1)

int lock_holder_encode(const struct lock_holder_message *m, struct buf *out)
{
    uint8_t head[PROGRAM_AT];

    memcpy(head, &m->db, sizeof m->db);
    put_le32(head + HELD_AT, m->held_ms);
    head[FLAGS_AT] = m->is_open;
    (void)extension_begin(EXTENSION_LOCK_HOLDER, out);
    (void)buf_append(out, head, sizeof head);
    return buf_append(out, m->program, strlen(m->program) + 1);
}

int lock_holder_decode(const void *body, size_t len,
                       struct lock_holder_message *out)
{
    const uint8_t *bytes = body;

    if (len <= PROGRAM_AT ||
        memchr(bytes + PROGRAM_AT, '\0',
               MIN(len - PROGRAM_AT, LOCK_PROGRAM_BYTES)) == NULL) {
        return ERR_CORRUPT;
    }
    const char *program = (const char *)bytes + PROGRAM_AT;

    *out = (struct lock_holder_message){.held_ms = get_le32(bytes + HELD_AT),
                                        .is_open = (bytes[FLAGS_AT] & 1) != 0};
    memcpy(&out->db, bytes, sizeof out->db);
    memcpy(out->program, program, strlen(program));
    return 0;
}
