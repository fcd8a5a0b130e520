/* A *name reservation* gives one node a path in -db-dir, from a program's
 * exclusive creation until the file is a database or has proved to be none
 * (node/directory/folder_reserve.c). Shard 0 stores the reservations. Pure. */
#ifndef WIRE_NAME_RESERVATION_H
#define WIRE_NAME_RESERVATION_H

#include "wire/moves.h"

#define NAME_RESERVATIONS_MAX 4096u

/* In ENTRY_NAME_RESERVATION, a `number` of 0 requests the path for `node`. Any
 * other number releases the reservation that has it, so a late or repeated
 * release cannot end a newer reservation. */
struct name_reservation {
    char path[CATALOG_PATH_BYTES]; /* It is relative to -db-dir. */
    uint64_t node, number;
};

/* All zeros is an empty table. */
struct name_reservations {
    uint64_t granted; /* This is the number of the newest reservation. */
    unsigned count;
    struct name_reservation *all;
};

void name_reservation_pack(struct buf *out, const struct name_reservation *r);
/* Sets u->err on failure. */
void name_reservation_unpack(struct unpack *u, struct name_reservation *r);
/* These work as the other encoders and decoders of wire/entry.h. */
int entry_encode_name_reservation(const struct name_reservation *r,
                                  struct buf *out);
int entry_decode_name_reservation(struct unpack *u, uint32_t fields,
                                  struct name_reservation *r);

/* Returns NULL if no node has the path. */
struct name_reservation *name_reservations_find(
    const struct name_reservations *t, const char *path);
/* Adds `r` with its own number, as from a snapshot. */
void name_reservations_add(struct name_reservations *t,
                           const struct name_reservation *r);
/* Applies an entry. A request is ignored if another node has the path or the
 * table is full. The holder's own request gives its reservation a new number.
 */
void name_reservations_apply(struct name_reservations *t,
                             const struct name_reservation *e);
void name_reservations_close(struct name_reservations *t);

#endif
