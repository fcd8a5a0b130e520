/* Asks who is at an address: one MEET and its answer. Members and nodes without
 * a cluster both answer, and neither takes the question for a peer's hello.
 *
 * Such a connection has no hello, so `hello.store` holds the caller's
 * `wanted`. */
#include "consensus/transport/transport_internal.h"

/* No question is asked while the transport has this many connections. */
#define CONNECTIONS_MAX (4u * NODES_MAX)

static void dial(struct transport *t, const struct sockaddr_storage *at,
                 const struct uuid *wanted, bool plain)
{
    struct conn *conn;

    if (!t->stopping && t->conns.count < CONNECTIONS_MAX &&
        conn_dial(&t->conns, at, t->conns.timing.greet_ms, plain, &conn) == 0) {
        conn->hello.store = *wanted;
    }
}

static void on_found(void *data, int status,
                     const struct sockaddr_storage *found, unsigned count)
{
    struct transport *t = data;

    (void)status;
    t->lookup = NULL;
    for (unsigned i = 0; i < count; i++) {
        dial(t, &found[i], &t->lookup_wanted, false);
    }
}

void transport_identify(struct transport *t, const char *address,
                        const struct uuid *wanted)
{
    struct sockaddr_storage at;
    struct address parsed;

    if (address_parse(address, &parsed) != 0) {
        return;
    }
    if (address_literal(&parsed, &at) == 0) {
        dial(t, &at, wanted, false);
    } else if (t->lookup == NULL) {
        t->lookup_wanted = *wanted;
        (void)lookup_start(t->conns.loop, &parsed, on_found, t, &t->lookup);
    }
}

void identify_connected(struct conn *conn)
{
    size_t begin = packet_begin(&conn->out, PACKET_MEET, 0);

    meet_encode_question(&conn->out);
    packet_end(&conn->out, begin);
    conn_queued(conn);
}

void identify_packet(struct conn *conn, const struct packet *packet)
{
    const struct transport *t = conn->set->data;
    struct meet who;
    bool answered = packet->kind == PACKET_MEET &&
                    meet_decode(packet->payload, packet->len, &who) == 0;

    conn_close(conn);
    if (answered) {
        t->options.identified(t->options.data, conn->remote, &who,
                              &conn->hello.store);
    }
}

/* While plain connections are accepted, the other node may have no secret. */
void identify_lost(struct conn *conn)
{
    struct transport *t = conn->set->data;
    struct sockaddr_storage at;
    struct address parsed;

    if (conn->secured && secrets_take_plain(t->options.secrets) &&
        address_parse(conn->remote, &parsed) == 0 &&
        address_literal(&parsed, &at) == 0) {
        dial(t, &at, &conn->hello.store, true);
    }
}
