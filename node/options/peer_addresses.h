/* Resolves -peers, a comma-separated list of these forms:
 *
 *   _marmot._tcp.example.com    the hosts and ports of its SRV records
 *   example.com, example.com:1  all addresses of the name; port 8610
 *   10.0.0.1:8610               itself */
#ifndef NODE_OPTIONS_PEER_ADDRESSES_H
#define NODE_OPTIONS_PEER_ADDRESSES_H

#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"

#define PEER_LIST_BYTES 1024

struct peer_addresses {
    unsigned n;
    /* The addresses are distinct. Any beyond NODES_MAX are ignored. */
    struct sockaddr_storage at[NODES_MAX];
    /* Each host that was named or that an SRV record names. */
    unsigned n_hosts;
    struct peer_host {
        char name[ADDRESS_MAX]; /* It has a port unless that is the default. */
        uint64_t addresses;     /* Bit i is set if at[i] belongs to the host. */
    } hosts[NODES_MAX];
    bool all; /* Every lookup got an answer, even if that was "no such name". */
    char why[256]; /* This is the resolver's last error, or empty. */
};

/* Returns true if the list is valid. Otherwise `wrong` receives the invalid
 * element. */
bool peer_addresses_valid(const char *list, char *wrong, size_t size);

/* Returns true if the list spells out `address`, apart from a default port. */
bool peer_addresses_has(const char *list, const char *address);

/* Returns the index of the first element that names `address`, with or without
 * its domain, or NODES_MAX. It resolves no name. */
unsigned peer_addresses_position(const char *list, const char *address);

/* Resolves all names. It blocks, so call it from a worker thread. `dns` is the
 * server for SRV queries, or NULL for the system's resolver. */
void peer_addresses_find(const char *list, const struct sockaddr_in *dns,
                         struct peer_addresses *out);

/* Returns true if the two results have an address in common. */
bool peer_addresses_overlap(const struct peer_addresses *a,
                            const struct peer_addresses *b);

/* Lists, with commas, the hosts that have no address in `answered`, whose bits
 * stand for p->at. */
void peer_addresses_missing(const struct peer_addresses *p, uint64_t answered,
                            char *out, size_t size);

#endif
