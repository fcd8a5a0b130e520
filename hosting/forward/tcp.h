/* The non-blocking TCP sockets of the forwarder. */
#ifndef HOSTING_FORWARD_TCP_H
#define HOSTING_FORWARD_TCP_H

#include "base/forward_ports.h"

/* These return a socket or -errno. */
int tcp_listen(const struct endpoint *at);
int tcp_accept(int listener);
/* `client` is the accepted socket for which it connects, or -1. */
int tcp_connect(const struct endpoint *to, int client);

/* Returns 0 if the socket has connected, -EINPROGRESS, or another -errno. */
int tcp_connect_result(int fd);

/* Makes the connection fail within seconds if the peer's host is gone. */
void tcp_expect_loss(int fd);

/* Makes close() reset the connection, so that the peer sees an error. */
void tcp_reset_on_close(int fd);

enum tcp_flow {
    TCP_FLOW_IDLE,    /* The source has no bytes. */
    TCP_FLOW_BLOCKED, /* The destination takes no bytes. */
    TCP_FLOW_MOVED,
    TCP_FLOW_ENDED, /* The end of the stream was passed on. */
    TCP_FLOW_FAILED
};

/* Moves some bytes. Those that `to` does not take stay in `from`. */
enum tcp_flow tcp_move(int from, int to);

#endif
