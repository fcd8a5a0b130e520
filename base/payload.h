/* Reference-counted bytes. One copy of an entry serves the proposal, the log,
 * the disk write and the messages to other nodes, until the entry is applied to
 * the database file. Only one thread may change the count; any thread may
 * read. */
#ifndef BASE_PAYLOAD_H
#define BASE_PAYLOAD_H

#include <stdatomic.h>
#include <stddef.h>

#include "base/buf.h"

struct payload {
    unsigned count;
    _Atomic int rest; /* private */
    size_t len;
    void *bytes;
};

/* Takes bytes from malloc(). Returns a payload with one reference, never
 * NULL. */
struct payload *payload_new(void *bytes, size_t len);
/* Takes the content of the buffer, which must not be empty. */
struct payload *payload_take(struct buf *b);
/* Maps a whole file for reading. Returns NULL with errno set on failure. */
struct payload *payload_map(int fd);
struct payload *payload_ref(struct payload *p);
void payload_unref(struct payload *p);

/* Returns true if this payload is large and large payloads use too much memory.
 * The payloads of one transaction may exceed the host's memory. */
bool payload_should_rest(const struct payload *p);
/* If payload_should_rest(), spills the payload to an unnamed file in `folder`.
 * Its address stays the same, and concurrent readers are unaffected. Any thread
 * may call this function, which may block. */
void payload_rest(struct payload *p, const char *folder);
/* Call this if the payload will not be read for a while. It releases the
 * resident pages of a spilled payload. `p` may be NULL. */
void payload_idle(const struct payload *p);

/* Some of the bytes of a payload. */
struct piece {
    struct payload *in; /* NULL if the bytes are not in a shared payload. */
    const void *bytes;
    size_t len;
};

static inline struct piece piece_of(const void *bytes, size_t len)
{
    return (struct piece){NULL, bytes, len};
}

/* Returns a piece that stays valid until piece_drop(). The bytes are copied if
 * a reference would retain a much larger payload. */
struct piece piece_keep(struct piece piece);
void piece_drop(struct piece piece);
/* Like payload_idle(), but of a mapped file it releases only this piece. */
void piece_idle(struct piece piece);

#endif
