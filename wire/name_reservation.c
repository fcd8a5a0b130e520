#include "wire/name_reservation.h"

#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "wire/entry.h"
#include "wire/pack.h"

enum { RESERVATION_FIELDS = 3, ENTRY_FIELDS = 3 };

void name_reservation_pack(struct buf *out, const struct name_reservation *r)
{
    pack_array(out, RESERVATION_FIELDS);
    pack_str(out, r->path);
    pack_uint(out, r->node);
    pack_uint(out, r->number);
}

void name_reservation_unpack(struct unpack *u, struct name_reservation *r)
{
    memset(r, 0, sizeof *r);
    unpack_array_of(u, RESERVATION_FIELDS);
    unpack_str(u, r->path, sizeof r->path);
    r->node = unpack_uint(u, UINT64_MAX);
    r->number = unpack_uint(u, INT64_MAX);
    unpack_leave(u);
    if (r->path[0] == '\0' || r->node == 0) {
        unpack_fail(u, ERR_CORRUPT);
    }
}

int entry_encode_name_reservation(const struct name_reservation *r,
                                  struct buf *out)
{
    pack_array(out, ENTRY_FIELDS);
    pack_uint(out, ENTRY_NAME_RESERVATION);
    pack_uint(out, ENTRY_VERSION);
    name_reservation_pack(out, r);
    return out->err;
}

int entry_decode_name_reservation(struct unpack *u, uint32_t fields,
                                  struct name_reservation *r)
{
    name_reservation_unpack(u, r);
    return fields == ENTRY_FIELDS ? u->err : ERR_CORRUPT;
}

struct name_reservation *name_reservations_find(
    const struct name_reservations *t, const char *path)
{
    for (unsigned i = 0; i < t->count; i++) {
        if (strcmp(t->all[i].path, path) == 0) {
            return &t->all[i];
        }
    }
    return NULL;
}

void name_reservations_add(struct name_reservations *t,
                           const struct name_reservation *r)
{
    t->all = must_grow(t->all, (t->count + 1) * sizeof *r);
    t->all[t->count++] = *r;
}

void name_reservations_apply(struct name_reservations *t,
                             const struct name_reservation *e)
{
    struct name_reservation *held = name_reservations_find(t, e->path);

    if (held == NULL && e->number == 0 && t->count < NAME_RESERVATIONS_MAX) {
        name_reservations_add(t, e);
        t->all[t->count - 1].number = ++t->granted;
    } else if (held != NULL && e->number == 0 && held->node == e->node) {
        held->number = ++t->granted;
    } else if (held != NULL && held->number == e->number) {
        *held = t->all[--t->count];
    }
}

void name_reservations_close(struct name_reservations *t)
{
    free(t->all);
    *t = (struct name_reservations){0};
}
