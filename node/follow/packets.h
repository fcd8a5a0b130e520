/* How both ends of a follower's connection use consensus/transport/conn.h. */
#ifndef NODE_FOLLOW_PACKETS_H
#define NODE_FOLLOW_PACKETS_H

#include <inttypes.h>
#include <stdio.h>

#include "consensus/transport/conn.h"
#include "consensus/transport/secret_file.h"
#include "follow/message.h"
#include "wire/follower_token.h"

/* The pre-shared key of a token is named by the token's id. */
static inline void follower_key_of(const struct follower_token *token,
                                   struct key *out)
{
    _Static_assert(sizeof out->key == sizeof token->key, "one size of key");
    memcpy(out->key, token->key, sizeof out->key);
    snprintf(out->name, sizeof out->name, "%016" PRIx64, token->id);
}

static inline bool follower_packet_is_message(const struct packet *p)
{
    return p->kind == PACKET_FOLLOW && p->group == 0;
}

/* The message leaves with the next conn_set_flush(). */
static inline void follower_packet_send(struct conn *conn,
                                        const struct follower_message *m)
{
    size_t begin = packet_begin(&conn->out, PACKET_FOLLOW, 0);

    follower_message_encode(m, &conn->out);
    packet_end(&conn->out, begin);
    conn_queued(conn);
}

#endif
