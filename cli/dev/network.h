/* The network between the nodes of marmot dev, which can cut a host off.
 *
 * Each node advertises the port of a relay, which forwards to the node's own
 * port. A relay holds back the bytes of a connection while the host at either
 * end is cut off. All connections come from 127.0.0.1, so the relay finds the
 * dialing host by looking for the socket among the nodes' descriptors. This
 * needs neither privileges nor namespaces. */
#ifndef CLI_DEV_NETWORK_H
#define CLI_DEV_NETWORK_H

#include "cli/dev/hosts.h"

/* Chooses each host's peer_port, and starts its relay. Every bind_port must be
 * set. Returns false after a message. */
bool network_start(struct hosts *all);

/* Cuts off a host whose node is running. Returns false after a message. */
bool network_cut(struct host *h);

#endif
