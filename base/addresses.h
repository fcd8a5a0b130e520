/* Parses HOST:PORT addresses and examines the results of getaddrinfo(). */
#ifndef BASE_ADDRESSES_H
#define BASE_ADDRESSES_H

#include <netdb.h>
#include <stdint.h>

#include "base/limits.h"

#define PEER_PORT "8610"
#define PANE_PORT "6010"

/* Copies `text` to `out`, adding `port` if it is a host without one. Returns
 * false if the result is too long. */
bool address_with_port(const char *text, const char *port,
                       char out[ADDRESS_MAX]);

/* Returns the PORT within `text`, and writes the HOST without IPv6 brackets.
 * Either may be empty, and neither is validated. Returns NULL and an empty host
 * if there is no colon or the host is too long. */
const char *address_split(const char *text, char host[ADDRESS_MAX]);

#define NODE_LABEL_BYTES (ADDRESS_MAX + 32)

/* Writes "node 2 (db2.example)" and returns `out`. The port is shown unless it
 * is the default. Without an address the label is "node 2". */
const char *address_label(uint64_t id, const char *address,
                          char out[NODE_LABEL_BYTES]);

/* Returns true if a person who types `name` means `address`. The port is
 * optional, and so is the domain on either side: db2, db2.example and
 * db2.example:8610 all match each other. */
bool address_matches(const char *address, const char *name);

/* Returns true if an element of `list` before `one` has the same address. A
 * name that appears twice in /etc/hosts resolves to its address twice, but the
 * address can be bound only once. */
bool address_is_repeated(const struct addrinfo *list,
                         const struct addrinfo *one);

#endif
