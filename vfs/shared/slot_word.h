/* The write slot of a database as its sessions and its node share it: one page
 * of the file P-marmot-slot, mapped by all of them.
 *
 *   FREE --node grants--> OWNED s --s leaves--> KEPT s --s takes it again--.
 *    | ^                    |  ^                  |                        |
 *    | +--- s leaves, ------+  +------------------|------------------------'
 *    | |    wanted             | s takes it       |
 *    | +---------------------- | ---- node takes it back
 *    |                         |      |
 *    '---node offers-------> OFFERED s
 *
 * A session that leaves the slot keeps it: its next transaction needs no
 * question to the node, as long as the node has not taken the slot back, and
 * lives: what it last knew about its lease counts for a short time only. A node
 * that wants a slot which is OWNED marks it WANTED, and the session, when it
 * leaves, frees it and says so (SESSION_UNLOCK). All changes are made by
 * compare-and-swap, so that there is one winner.
 *
 * Who waits in a busy handler is told that its turn has come, and finds the
 * slot OFFERED: it takes it as if it had kept it. It is WANTED then, since
 * where one waits others do.
 *
 * A session can ask for the slot as RESERVED instead of OWNED, for a
 * transaction that has not written yet (vfs/client/guest_reserve.h). The word
 * then holds a deadline. The session changes it to OWNED before its first
 * write, or the node changes it to KEPT after the deadline.
 *
 * A WAL starts over when all of it is written back. A program that writes one
 * transaction after the other never lets that happen, so now and then the node
 * asks its sessions to rest for some milliseconds before they begin the next.
 *
 * A turn in a chain (replication/commit/chain.h) needs no slot, and has a word
 * of its own (turn_word.h).
 *
 * What the last transaction left in the WAL is recorded beside the word before
 * the slot is left. Whether a session lives is told by a lock on a byte of the
 * file that it holds from WELCOME on. */
#ifndef VFS_SLOT_WORD_H
#define VFS_SLOT_WORD_H

#include <stdbool.h>
#include <stdint.h>

#include "wire/session.h"

#define SLOT_SUFFIX "-slot" /* behind the socket's name */

/* A reading of clock_us() and clock_boot_us(), or a difference of two. */
struct slot_clocks {
    uint64_t us, boot_us;
};

/* The node sets the `*_start` fields without a comment to `start`, because the
 * library of release 1.3.0 checks them. */
struct slot_page {
    uint64_t word;
    uint64_t keep_until_us;  /* of clock_us(): no longer without asking */
    uint64_t rest_until_us;  /* the same: begin no transaction before */
    uint64_t start;          /* of the node that uses this page */
    uint64_t new_until_us;   /* the same: the cluster is getting the database */
    struct position offered; /* what the file shows to whom it is OFFERED */
    uint8_t pad[8];
    struct {
        uint64_t txid; /* written last */
        struct wal_state state;
    } record;
    uint64_t retired_1;
    /* It is not 0 while a chain exists. A 1.3.0 node puts the session to which
     * it sends SESSION_CHAIN into the upper half. */
    uint64_t chain;
    /* Equals `start` if the running node maintains `lease_until_us`. */
    uint64_t lease_start;
    /* The end of the node's lease on clock_boot_us(). The other times stay on
     * clock_us(), where release 1.3.0 expects them. */
    uint64_t lease_until_us;
    /* Equals `start` if the running node makes chains. */
    uint64_t chain_start;
    /* The database file has every commit that was acknowledged on any node
     * before this time of clock_boot_us(). */
    uint64_t fresh_us;
    /* The smallest age that a reader has asked for since the node looked. */
    uint64_t wanted_age_us;
    /* A library of release 1.3.0 has refused a transaction above 1 GiB. */
    uint64_t too_large;
    uint64_t unused;
    uint64_t fresh_start;
    /* The cluster, and no other writer, delays the write lock until then. */
    uint64_t delayed_until_us;
    uint64_t checkpoint_start;
    /* A writer that has committed begins nothing new until then. */
    uint64_t paused_until_us;
    uint64_t retired_2;
    uint64_t turn_start;
    uint64_t turn; /* turn_word.h owns it. */
    uint64_t clocks_start;
    struct slot_clocks clocks; /* The node reads them for HELLO and POSITION. */
    /* `marmot run` keeps this session's turn for a program that is asleep. */
    uint64_t sleeper;
    /* The node last heard then that a program on another node is writing. */
    uint64_t remote_write_us;
    uint64_t method_start;
    /* Equals `start` if the running node takes SESSION_RESERVE. */
    uint64_t reserve_start;
    /* Until then, a session on another node is known to have a reservation. */
    uint64_t remote_reserved_until_us;
    /* A commit waits for mirrored files, at most until then. */
    uint64_t held_until_us;
    /* The node changes this at each look, and so recognizes an old copy. */
    uint64_t seal;
    /* Equals `start` if the running node takes SESSION_RELEASE. */
    uint64_t release_start;
    /* Equals `start` if the node is a replica that refuses writes. */
    uint64_t replica_start;
    /* Equals `start` if it also has -role replica, and so is meant to stay one.
     */
    uint64_t lasting_replica_start;
    /* Equals `start` if the node takes SESSION_BACKFILL and SESSION_TRUNCATED.
     */
    uint64_t backfill_start;
    /* Equals `start` if the running node takes SESSION_EXTEND. */
    uint64_t extend_start;
};

enum slot_role {
    SLOT_ROLE_WRITER,
    SLOT_ROLE_REPLICA,
    SLOT_ROLE_LASTING_REPLICA
};

enum slot_state {
    SLOT_FREE,
    SLOT_OWNED,
    SLOT_KEPT,
    SLOT_OFFERED,
    SLOT_RESERVED
};

/* A reservation lasts at most this long. */
#define SLOT_RESERVATION_US 1000000u

/* ---- the file ------------------------------------------------------------ */

/* Map it; `create`: make it when it is missing. Returns the descriptor, which
 * is needed for the locks below, or -errno. */
int slot_page_open(const char *path, bool create, struct slot_page **out);
void slot_page_close(int fd, struct slot_page *page);

void slot_set_role(struct slot_page *page, enum slot_role role);
/* Returns the role that the node of `database` has, or had when it stopped. If
 * the file cannot be read, that is SLOT_ROLE_WRITER. */
enum slot_role slot_read_role(const char *database);
/* Returns true if a compiled-in SQLite is to open `database` read-only, which
 * is its only way to learn that it cannot write. A connection to an empty file
 * is exempt unless the node has locked that file for its first copy, because
 * only a writable one is known to ask the node whether content is coming. */
bool slot_demands_read_only(const char *database);

/* ---- session ------------------------------------------------------------- */

/* Show that session `s` lives, until the descriptor is closed. 0 or -errno. */
int slot_session_begin(int fd, uint32_t s);
/* Take the slot that `s` has kept, or was offered: true when it has it now.
 * `now_us` as clock_us(). What the file shows goes to *base, if it was offered.
 */
bool slot_retake(struct slot_page *page, uint32_t s, uint64_t now_us,
                 struct position *base);
/* Returns true if the node's lease has expired by `boot_us` (clock_boot_us). A
 * session checks this before it takes a turn without asking, because the other
 * deadlines do not advance while the host is suspended. */
bool slot_lease_expired(const struct slot_page *page, uint64_t boot_us);
bool slot_is_kept(const struct slot_page *page, uint32_t s); /* or offered */
/* Returns the state of the slot, or SLOT_FREE if it names session `s`. A turn
 * that is kept for a sleeper counts as SLOT_OFFERED. */
enum slot_state slot_state_of_others(const struct slot_page *page, uint32_t s);
void slot_set_sleeper(struct slot_page *page, uint32_t s, bool asleep);
/* Is another session writing, or about to? */
bool slot_is_anothers(const struct slot_page *page, uint32_t s);
/* Should no transaction begin now? Here and below, `offset_us` converts the
 * caller's clock_us() to the node's. */
bool slot_rests(const struct slot_page *page, uint64_t offset_us);
/* Is the node about to bring the database to the cluster? Then it alone is in a
 * writer's way, and not for long. */
bool slot_is_new(const struct slot_page *page, uint64_t offset_us);
/* Returns true if the cluster, and no other writer, delays the write lock. */
bool slot_is_delayed(const struct slot_page *page, uint64_t offset_us);
/* Returns true if the writer's commit waits for mirrored files. */
bool slot_is_held(const struct slot_page *page, uint64_t offset_us);
/* Returns true if a program on another node was writing after `since_us`. */
bool slot_has_remote_writer(const struct slot_page *page, uint64_t since_us,
                            uint64_t offset_us);
/* What `s` has published, before it leaves. */
void slot_record(struct slot_page *page, uint64_t txid,
                 const struct wal_state *state);
/* Leave the slot: returns true when it is free now and the node must be told;
 * false when it is kept, or was not ours. */
bool slot_leave(struct slot_page *page, uint32_t s, bool keep);

/* Returns true if the page belongs to this start of the node. */
bool slot_confirms(const struct slot_page *page, uint64_t start);
/* Returns true if this start of the node is known to be older than 1.3.0. */
bool slot_has_old_node(const struct slot_page *page, uint64_t start);
/* Returns true if this start of the node takes SESSION_EXTEND. */
bool slot_takes_extend(const struct slot_page *page, uint64_t start);

/* ---- node ---------------------------------------------------------------- */

bool slot_session_lives(int fd, uint32_t s);
void slot_grant(struct slot_page *page, uint32_t s);
/* `s` may take it; `base` is what the file shows. */
void slot_offer(struct slot_page *page, uint32_t s,
                const struct position *base);
void slot_clear(struct slot_page *page);
/* The slot may be kept until then. */
void slot_allow(struct slot_page *page, uint64_t until_us);
/* Sets the time that slot_lease_expired() compares with. */
void slot_set_lease(struct slot_page *page, uint64_t until_boot_us);
/* No session begins a transaction before; 0: they may again. */
void slot_rest(struct slot_page *page, uint64_t until_us);
/* For slot_is_new. */
void slot_be_new(struct slot_page *page, uint64_t until_us);
/* For slot_is_delayed. */
void slot_set_delayed(struct slot_page *page, uint64_t until_us);
/* For slot_is_held. */
void slot_set_held(struct slot_page *page, uint64_t until_us);
/* For slot_has_remote_writer. */
void slot_set_remote_write(struct slot_page *page, uint64_t now_us);
/* Forget also what an earlier start recorded; `start` is this one's. */
void slot_reset(struct slot_page *page, uint64_t start);
/* As seen by session `s`: FREE also when another has it, and OWNED also for a
 * reservation. */
enum slot_state slot_state_of(const struct slot_page *page, uint32_t s);
enum slot_claim {
    SLOT_TAKEN, /* it was kept or offered, and is free now */
    SLOT_LEFT,  /* it was free already: UNLOCK is on its way */
    SLOT_HELD   /* it is marked wanted: UNLOCK will come */
};
enum slot_claim slot_take_back(struct slot_page *page, uint32_t s);
/* Has a transaction `txid` been recorded as published? */
bool slot_recorded(const struct slot_page *page, uint64_t txid,
                   struct wal_state *state);

/* ---- reservations -------------------------------------------------------- */

/* All times are the node's clock_us(). */

/* Returns true if this start of the node takes SESSION_RESERVE. */
bool slot_takes_reservations(const struct slot_page *page, uint64_t start);
/* A read-only node turns them off, so that its readers never wait for it. */
void slot_allow_reservations(struct slot_page *page, bool allowed);
/* As slot_grant and slot_retake, but the slot is RESERVED afterwards. */
void slot_grant_reserved(struct slot_page *page, uint32_t s, uint64_t now_us);
bool slot_retake_reserved(struct slot_page *page, uint32_t s, uint64_t now_us,
                          struct position *base);
/* Changes the reservation of `s` to OWNED. Returns false if it has ended. */
bool slot_upgrade(struct slot_page *page, uint32_t s);
/* Makes a reservation of `s` end within `left_us`. */
void slot_shorten_reservation(struct slot_page *page, uint32_t s,
                              uint64_t now_us, uint64_t left_us);
/* Returns the time until the reservation ends, or 0 if there is none or its
 * deadline has passed. */
uint64_t slot_reservation_left_us(const struct slot_page *page,
                                  uint64_t now_us);
/* The node changes a reservation to KEPT if its deadline has passed. */
void slot_expire_reservation(struct slot_page *page, uint64_t now_us);
void slot_set_remote_reserved(struct slot_page *page, uint64_t until_us);
bool slot_is_reserved_remotely(const struct slot_page *page,
                               uint64_t offset_us);

/* ---- clocks -------------------------------------------------------------- */

struct slot_clocks slot_clocks_now(void);
/* The node publishes the present time. */
void slot_set_clocks(struct slot_page *page);
/* Returns false if the page belongs to another start. */
bool slot_get_clocks(const struct slot_page *page, uint64_t start,
                     struct slot_clocks *out);

/* ---- reads with a bounded age -------------------------------------------- */

/* Returns `fresh_us`, or 0 if the page belongs to another start. */
uint64_t slot_fresh_us(const struct slot_page *page, uint64_t start);
void slot_set_fresh(struct slot_page *page, uint64_t boot_us);
/* A reader asks the node to keep the file younger than `age_us`; 0 is ignored.
 */
void slot_want_age(struct slot_page *page, uint64_t age_us);
/* Returns and clears the smallest age that was asked for, or returns 0. */
uint64_t slot_take_wanted_age(struct slot_page *page);

/* Returns true once for the reports in `too_large` since the last call. */
bool slot_take_too_large(struct slot_page *page);

/* ---- checkpoints --------------------------------------------------------- */

/* Returns true if this start of the node takes SESSION_BACKFILL and
 * SESSION_TRUNCATED. */
bool slot_takes_backfill(const struct slot_page *page, uint64_t start);
bool slot_is_paused(const struct slot_page *page, uint64_t offset_us);
void slot_set_paused(struct slot_page *page, uint64_t until_us);

/* ---- chains -------------------------------------------------------------- */

/* Does this start of the node make chains? */
bool slot_chains(const struct slot_page *page, uint64_t start);
void slot_allow_chains(struct slot_page *page, uint64_t start);
uint64_t slot_chain_word(const struct slot_page *page);
void slot_set_chain(struct slot_page *page, bool exists);

#endif
