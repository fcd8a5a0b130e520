/* Accepts the TCP connections of -forward, and relays them to a target. While
 * there is no target or it does not listen, new connections wait.
 *
 * A thread with its own descriptor table does the work. Traffic therefore
 * neither delays the lease nor uses up the supervisor's descriptors, and the
 * supervisor's children inherit no connection. */
#ifndef HOSTING_FORWARD_FORWARDER_H
#define HOSTING_FORWARD_FORWARDER_H

#include <pthread.h>

#include "base/forward_ports.h"

enum forwarder_mode {
    FORWARDER_ACCEPTING,
    FORWARDER_DRAINING, /* The port is closed, and so are idle connections. */
    FORWARDER_STOPPED
};

struct forwarder_status {
    enum forwarder_mode mode;
    int error; /* This is 0 if the target accepts connections, or -errno. */
    bool full; /* The limit of open files allows no further connection. */
    unsigned open, waiting;
};

struct forwarder {
    struct endpoint listen;
    pthread_t thread;
    int wake;              /* This eventfd announces a new target or mode. */
    pthread_mutex_t mutex; /* It protects the fields below. */
    struct endpoint target;
    enum forwarder_mode mode;
    bool monitors;
    struct forwarder_status status;
};

/* Returns 0 once the port is open, or -errno. *f must not move afterwards. */
int forwarder_start(struct forwarder *f, const struct endpoint *listen);

/* A target with an empty IP is on this host, and port 0 means no target. */
void forwarder_direct(struct forwarder *f, const struct endpoint *target,
                      enum forwarder_mode mode);

/* While `monitors` is set, the target is probed even if no client has failed to
 * reach it. The program sees each probe as an empty connection. */
void forwarder_monitor(struct forwarder *f, bool monitors);

struct forwarder_status forwarder_status(struct forwarder *f);

/* Resets the remaining connections. */
void forwarder_stop(struct forwarder *f);

#endif
