/* Decides where a supervisor sends the connections of -forward, and reports if
 * they do not arrive. Without that flag, the functions do nothing.
 *
 * A standby forwards only to a host that has reported a running program. If
 * that host has lost the role since, it knows a later generation, so
 * connections cannot go in a circle. */
#ifndef HOSTING_ROLE_ROUTING_H
#define HOSTING_ROLE_ROUTING_H

#include "hosting/forward/forwarder.h"
#include "hosting/role/candidate.h"
#include "wire/singleton_details.h"

struct routing {
    struct forward_ports ports;
    struct forwarder forwarder;
    struct endpoint remote;  /* The supervisor copies it from each answer. */
    uint64_t working_us;     /* Forwarding last had no fault at this time. */
    uint64_t drain_until_us; /* This is 0 until the supervisor exits. */
};

/* Raises the soft limit of open files, and listens. Returns 0 or -errno. */
int routing_open(struct routing *r, const struct forward_ports *ports);
void routing_close(struct routing *r);

/* `active` is true while this host's program should get new connections. */
void routing_update(struct routing *r, const struct candidate *c, bool active,
                    struct singleton_details *report);

/* Closes the port. Returns true once no connection is worth waiting for. */
bool routing_drain(struct routing *r, const struct candidate *c,
                   uint64_t now_us);

#endif
