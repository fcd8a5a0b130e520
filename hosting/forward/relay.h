/* One client's connection through the forwarder.
 *
 *   WAITING <-> CONNECTING -> OPEN        Every state can become CLOSED.
 *
 * No byte is read from the client before OPEN, so until then the connection can
 * go to any instance. No byte is ever sent twice. */
#ifndef HOSTING_FORWARD_RELAY_H
#define HOSTING_FORWARD_RELAY_H

#include "base/list.h"
#include "hosting/forward/tcp.h"

struct relay {
    struct list link, queued; /* The forwarder owns both. */
    enum { RELAY_WAITING, RELAY_CONNECTING, RELAY_OPEN, RELAY_CLOSED } state;
    int epoll; /* Its events for both sockets point to this relay. */
    int client, server;
    enum tcp_flow request, response;
    bool awaits_response;   /* The client has sent the last bytes. */
    uint64_t active_ms;     /* It was accepted, or last moved bytes, then. */
    uint64_t connecting_ms; /* It last began to connect then. */
};

/* Takes the socket `client`. */
void relay_init(struct relay *r, int epoll, int client);

/* These return -errno if the server cannot be reached. The relay then waits. */
int relay_connect(struct relay *r, const struct endpoint *server);
int relay_handle(struct relay *r, uint32_t events);

/* Gives up the attempt of a relay that is CONNECTING. The relay then waits. */
void relay_cancel_connect(struct relay *r);

/* Call this when the server is no longer the active instance. */
void relay_leave_server(struct relay *r);

/* Closes the relay if it has waited too long, or is idle while `draining`. */
void relay_expire(struct relay *r, bool draining, uint64_t now_ms);

/* Closes the relay, so that both peers see an error. */
void relay_abort(struct relay *r);

#endif
