#include "wire/role_move.h"

#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "wire/entry.h"
#include "wire/pack.h"

enum { ROLE_MOVE_FIELDS = 8, ENTRY_FIELDS = 3 };

const char *role_move_cause_name(enum role_move_cause cause)
{
    static const char *const names[] = {
        [ROLE_MOVE_LOST] = "lost",
        [ROLE_MOVE_STOPPED] = "stopped",
        [ROLE_MOVE_UNFIT] = "unfit",
        [ROLE_MOVE_FAILED] = "failed",
        [ROLE_MOVE_REQUESTED] = "requested",
        [ROLE_MOVE_MAINTENANCE] = "maintenance"};

    return names[cause];
}

void role_move_pack(struct buf *out, const struct role_move *h)
{
    pack_array(out, ROLE_MOVE_FIELDS);
    pack_bin(out, h->db.b, sizeof h->db.b);
    pack_uint(out, h->generation);
    pack_str(out, h->name);
    pack_uint(out, h->from);
    pack_uint(out, h->to);
    pack_uint(out, h->time_s);
    pack_uint(out, h->pause_ms);
    pack_uint(out, h->cause);
}

void role_move_unpack(struct unpack *u, struct role_move *h)
{
    memset(h, 0, sizeof *h);
    unpack_array_of(u, ROLE_MOVE_FIELDS);
    unpack_bin_exact(u, h->db.b, sizeof h->db.b);
    h->generation = unpack_uint(u, INT64_MAX);
    unpack_str(u, h->name, sizeof h->name);
    h->from = unpack_uint(u, INT64_MAX);
    h->to = unpack_uint(u, INT64_MAX);
    h->time_s = unpack_uint(u, INT64_MAX);
    h->pause_ms = unpack_uint(u, INT64_MAX);
    h->cause = (enum role_move_cause)unpack_uint(u, ROLE_MOVE_MAINTENANCE);
    unpack_leave(u);
    if (!db_name_valid(h->name)) {
        unpack_fail(u, ERR_CORRUPT);
    }
}

int entry_encode_role_move(const struct role_move *h, struct buf *out)
{
    pack_array(out, ENTRY_FIELDS);
    pack_uint(out, ENTRY_ROLE_MOVE);
    pack_uint(out, ENTRY_VERSION);
    role_move_pack(out, h);
    return out->err;
}

int entry_decode_role_move(struct unpack *u, uint32_t fields,
                           struct role_move *h)
{
    if (fields != ENTRY_FIELDS) {
        return ERR_CORRUPT;
    }
    role_move_unpack(u, h);
    return u->err;
}

static struct role_move *find(const struct role_moves *list,
                              const struct role_move *h)
{
    for (unsigned i = 0; i < list->count; i++) {
        if (list->all[i].generation == h->generation &&
            uuid_equal(&list->all[i].db, &h->db)) {
            return &list->all[i];
        }
    }
    return NULL;
}

bool role_moves_contain(const struct role_moves *list,
                        const struct role_move *h)
{
    const struct role_move *same = find(list, h);

    return same != NULL && (same->pause_ms != 0 || h->pause_ms == 0);
}

void role_moves_add(struct role_moves *list, const struct role_move *h)
{
    struct role_move *same = find(list, h);

    if (same != NULL) {
        same->pause_ms = same->pause_ms != 0 ? same->pause_ms : h->pause_ms;
        return;
    }
    if (list->count == ROLE_MOVES_MAX) {
        memmove(list->all, list->all + 1, --list->count * sizeof *h);
    }
    list->all = must_grow(list->all, (list->count + 1) * sizeof *h);
    list->all[list->count++] = *h;
}

void role_moves_close(struct role_moves *list)
{
    free(list->all);
    *list = (struct role_moves){0};
}
