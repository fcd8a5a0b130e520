/* Messages between a guest's client and the node: for the files behind
 * guest_client.h only. Failures are ERR_* or -errno; those that end the
 * conversation leave the reason in c->text. */
#ifndef VFS_GUEST_TALK_H
#define VFS_GUEST_TALK_H

#include "vfs/client/guest_client.h"

/* What the node answers at once. */
#define ANSWER_WAIT_MS 3000
/* The node answers PARK and HELLO at once, unless it stands still. Then a busy
 * timeout must not be spent here, as SQLite counts only what it sleeps: the
 * attempts that follow go on waiting for the same answer. */
#define NODE_WAIT_MS 500
#define STILL_WAIT_MS 10

/* A deadline for the calls below. */
uint64_t guest_talk_in_ms(uint64_t ms);

/* Leave `text` as the reason; returns `err`. */
int guest_talk_fail(struct guest_client *c, int err, const char *text);
/* The node said no: its reason as ERR_*, its words as the reason. */
int guest_talk_refused(struct guest_client *c, const struct session_refused *r);
/* The conversation failed: end it. */
int guest_talk_broken(struct guest_client *c, int err);

/* It leaves with the next one that is sent. */
int guest_talk_add(struct guest_client *c, const struct session_message *m);
int guest_talk_send(struct guest_client *c, const struct session_message *m);

/* They come unasked, and wake whoever polls the socket. */
static inline bool guest_talk_is_offer(const struct session_message *m)
{
    return m->kind == SESSION_OFFER || m->kind == SESSION_TURN;
}

/* The next message; a TURN becomes c->offer. *m borrows from c->in until the
 * next call. `deadline_us` 0: do not wait. */
int guest_talk_next(struct guest_client *c, uint64_t deadline_us,
                    struct session_message *m);
/* The next one that is no offer. */
int guest_talk_receive(struct guest_client *c, uint64_t deadline_us,
                       struct session_message *m);

/* Connect and greet, or go on waiting for the answer to an earlier greeting.
 * When the node says nothing for `wait_ms`, c->greeting says that its answer
 * may still come. */
int guest_talk_connect(struct guest_client *c, uint64_t wait_ms,
                       struct session_welcome *welcome);

#endif
