/* Chooses the address from which the forwarder connects for a client.
 *
 * Programs often trust connections from a loopback address, and the kernel uses
 * such an address for every connection to localhost. For a client from the
 * network, the forwarder therefore connects from a network address of this
 * host. That also reaches a program that listens only on localhost. */
#ifndef HOSTING_FORWARD_SOURCE_ADDRESS_H
#define HOSTING_FORWARD_SOURCE_ADDRESS_H

#include <netinet/in.h>

union tcp_address {
    struct sockaddr_in6 v6;
    struct sockaddr_in v4;
    struct sockaddr any;
};

/* Binds the socket `fd`, which will connect to `server` for the accepted socket
 * `client`, unless the kernel's choice is safe. Returns 0, -EADDRNOTAVAIL if
 * the host has no network address of the server's family, or another -errno. */
int source_address_bind(int fd, const union tcp_address *server, int client);

#endif
