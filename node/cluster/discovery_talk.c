/* The messages of a node that searches for its cluster with -peers. It listens
 * at -bind, and asks every address that it finds to identify itself.
 *
 * A round begins a second after the last one, or sooner after new
 * information. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "node/cluster/discovery_internal.h"

#define ROUND_MS 1000u
#define SOON_MS 100u
#define ASK_MS 300u /* This interval applies while waiting for admission. */

static void on_round_ended(struct survey *s)
{
    struct asker *a = s->data;

    memcpy(a->meeting.unclear, a->unclear, sizeof a->unclear);
    a->meeting.searched = s->places.n > 0;
    a->meeting.asked = s->places.all && s->places.n > 0;
    discovery_step(a);
    if (!s->stopped) {
        discovery_report(a);
        survey_again(s, a->news ? SOON_MS : a->joins ? ASK_MS : ROUND_MS);
    }
    a->news = false;
    a->unclear[0] = '\0';
}

static void send_self(struct asker *a, struct conn *conn, bool asks)
{
    struct meet self = a->meeting.self;
    size_t begins = packet_begin(&conn->out, PACKET_MEET, 0);

    self.asks = asks;
    if (asks) {
        self.role = a->role;
    }
    meet_encode(&self, &conn->out);
    packet_end(&conn->out, begins);
    conn_queued(conn);
}

/* In each round, another address is asked to admit this node. */
static void on_ask(struct survey *s, struct conn *conn, unsigned place)
{
    struct asker *a = s->data;

    send_self(a, conn, a->joins && place == s->round % s->places.n);
}

static void hear(struct asker *a, const struct meet *said)
{
    if (bootstrap_plan_receive(&a->meeting, clock_us(), said)) {
        a->news = true;
        survey_again(&a->survey, SOON_MS);
    }
}

static bool on_asked(struct survey *s, struct conn *conn,
                     const struct packet *packet)
{
    struct asker *a = s->data;
    struct meet said;

    if (packet->kind == PACKET_MEET &&
        meet_decode(packet->payload, packet->len, &said) == 0) {
        hear(a, &said);
        discovery_step(a);
        send_self(a, conn, false);
        return true;
    }
    if (packet->kind == PACKET_JOIN) {
        /* An empty answer makes the sender ask again. */
        conn_send(conn, PACKET_JOINED, 0, NULL, 0);
    }
    return packet->kind == PACKET_JOIN;
}

static void on_answered(struct survey *s, struct conn *conn,
                        const struct packet *packet)
{
    static struct join_answer answer;
    struct asker *a = s->data;
    struct meet said;

    if (packet->kind == PACKET_MEET &&
        meet_decode(packet->payload, packet->len, &said) == 0) {
        hear(a, &said);
    } else if (packet->kind == PACKET_JOINED && packet->len > 0 &&
               join_answer_decode(packet->payload, packet->len, &answer) == 0) {
        discovery_join(a, &answer);
    } else {
        survey_describe(packet, a->refused, sizeof a->refused);
        snprintf(a->unclear, sizeof a->unclear, "%s is starting, or newer",
                 conn->remote);
    }
}

/* A node that does not identify itself may belong to a cluster. */
static void on_failed(struct survey *s, struct conn *conn, int code,
                      const char *why)
{
    struct asker *a = s->data;

    snprintf(a->unclear, sizeof a->unclear, "%s did not identify itself: %s",
             conn->remote, code == UV_EOF ? "it closed the connection" : why);
}

const struct survey_events meet_events = {.ask = on_ask,
                                          .answered = on_answered,
                                          .failed = on_failed,
                                          .round_ended = on_round_ended,
                                          .asked = on_asked};
