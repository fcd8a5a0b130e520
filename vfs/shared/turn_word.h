/* The word in the slot page through which the writers of a chain pass the turn
 * to each other, without waiting for the node (replication/commit/chain.h).
 *
 *   vacant --reserve, or the node invites--> reserved --take--> taken
 *     ^  ^                                      |                 |
 *     |  +-------- the node withdraws ----------+                 |
 *     +----- pass, with one more record; or the node releases ----+
 *
 * The word also counts the records in the chain buffer (chain_buffer.h), so one
 * compare-and-swap publishes a transaction and frees the turn. A session may
 * reserve a vacant turn only while the word is open, which the node decides. A
 * word of 0 means that no turns are passed. Waiting sessions sleep on a futex.
 */
#ifndef VFS_TURN_WORD_H
#define VFS_TURN_WORD_H

#include <stdint.h>

#include "vfs/shared/slot_word.h"

/* The count of records wraps around after this value. */
#define TURN_RECORDS_MASK 0x0fffffffu

/* One state of the word. */
struct turn_state {
    bool active; /* The word is not 0. */
    bool open, reserved, taken;
    uint32_t session; /* It has reserved or taken the turn. */
    uint32_t records;
};

struct turn_state turn_look(const struct slot_page *page);
/* A ticket names a reservation by `session` behind that many records. */
uint64_t turn_ticket(uint32_t session, uint32_t records);
/* Returns true if that reservation still stands. */
bool turn_is_reserved(const struct slot_page *page, uint64_t ticket);

/* Ends that reservation and closes the word. Returns false if it did not stand.
 */
bool turn_cancel(struct slot_page *page, uint64_t ticket);

/* ---- session ------------------------------------------------------------- */

/* Waits until the turn is vacant and open, and reserves it. Returns the ticket,
 * or 0 if the word is 0 or clock_us() has reached `until_us`. */
uint64_t turn_reserve(struct slot_page *page, uint32_t session,
                      uint64_t until_us);
/* Returns false if the node has withdrawn the reservation. */
bool turn_take(struct slot_page *page, uint64_t ticket);
/* Publishes one record and wakes the next session, unless `closes` is set.
 * Returns false if the node has released the turn and will ignore the record.
 */
bool turn_pass(struct slot_page *page, uint64_t ticket, bool closes);

/* ---- node ---------------------------------------------------------------- */

/* Reserves the turn for a session. The word must be 0, or vacant and closed. */
void turn_invite(struct slot_page *page, uint64_t ticket);
void turn_open(struct slot_page *page);
/* Both return the state that they leave. A reservation survives turn_close. */
struct turn_state turn_close(struct slot_page *page);
struct turn_state turn_withdraw(struct slot_page *page);
/* Closes the word and makes it vacant, if that ticket is reserved or taken.
 * Returns true if it was taken. */
bool turn_release(struct slot_page *page, uint64_t ticket);
/* Sets the word to 0, and wakes all waiting sessions. */
void turn_end(struct slot_page *page);

#endif
