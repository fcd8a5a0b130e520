/* A *move* takes a singleton's role (wire/singleton.h) to another
 * host. It is a *switchover* if an operator asked for it, and otherwise a
 * *takeover*. Shard 0 stores the last ones, and ENTRY_ROLE_MOVE adds one. Pure.
 */
#ifndef WIRE_ROLE_MOVE_H
#define WIRE_ROLE_MOVE_H

#include "base/buf.h"
#include "base/limits.h"
#include "wire/ids.h"
#include "wire/unpack.h"

#define ROLE_MOVES_MAX 32u

enum role_move_cause : uint8_t {
    ROLE_MOVE_LOST,    /* The holder's lease has expired. */
    ROLE_MOVE_STOPPED, /* The program has exited, or its supervisor. */
    ROLE_MOVE_UNFIT,   /* The host could not run the program. */
    ROLE_MOVE_FAILED,  /* The application did not start or work. */
    ROLE_MOVE_REQUESTED,
    ROLE_MOVE_MAINTENANCE /* It follows marmot stop, or a restore. */
};

struct role_move {
    struct uuid db; /* This and the new generation identify the move. */
    uint64_t generation;
    char name[DB_NAME_MAX + 1];
    uint64_t from, to; /* node ids */
    uint64_t time_s;   /* Unix time */
    uint64_t pause_ms; /* The program worked nowhere; 0 if that is unknown. */
    enum role_move_cause cause;
};

/* In the order of their arrival. A zeroed list is empty. */
struct role_moves {
    unsigned count;
    struct role_move *all;
};

static inline bool role_move_is_takeover(const struct role_move *h)
{
    return h->cause < ROLE_MOVE_REQUESTED;
}

const char *role_move_cause_name(enum role_move_cause cause);

void role_move_pack(struct buf *out, const struct role_move *h);
/* Sets u->err on failure. */
void role_move_unpack(struct unpack *u, struct role_move *h);

/* Returns 0 or out->err. */
int entry_encode_role_move(const struct role_move *h, struct buf *out);
/* Reads the fields after the kind and the version. */
int entry_decode_role_move(struct unpack *u, uint32_t fields,
                           struct role_move *h);

/* Returns true if role_moves_add() would change nothing. */
bool role_moves_contain(const struct role_moves *list,
                        const struct role_move *h);
/* Appends `h`, and drops the first element of a full list. If the list has that
 * move, it only fills in an unknown pause. */
void role_moves_add(struct role_moves *list, const struct role_move *h);
/* Leaves the list empty. */
void role_moves_close(struct role_moves *list);

#endif
