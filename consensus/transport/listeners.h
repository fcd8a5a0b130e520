/* The sockets at which a node can be reached. */
#ifndef CONSENSUS_TRANSPORT_LISTENERS_H
#define CONSENSUS_TRANSPORT_LISTENERS_H

#include "consensus/transport/address.h"

/* One socket for every address of `bind` that this host has. "localhost" may
 * name ::1 where there is no IPv6: that is fine as long as one works. Without a
 * host: all addresses. Returns 0 or -errno, with nothing open then. */
int listeners_open(const char *bind, int fds[ADDRESS_FOUND_MAX],
                   unsigned *count);
void listeners_close(const int *fds, unsigned count);

#endif
