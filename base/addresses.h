/* Addresses as text, HOST:PORT, and what getaddrinfo finds for them. */
#ifndef BASE_ADDRESSES_H
#define BASE_ADDRESSES_H

#include <netdb.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"

#define PEER_PORT "8610"
#define PANE_PORT "6010"

/* Copies `text` to `out`, adding `port` if it is a host without one. Returns
 * false if the result is too long. */
bool address_with_port(const char *text, const char *port,
                       char out[ADDRESS_MAX]);

/* Returns the PORT within `text`, and writes the HOST, without the brackets of
 * [v6]; either may be empty. NULL, and "" for the host: there is no colon, or
 * the host is too long. Whether they make sense is not looked at. */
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

/* Does `list` have the address of its member `one` before it? A name that
 * stands twice in /etc/hosts has its address twice, and only one of them can be
 * bound.
 */
bool address_is_repeated(const struct addrinfo *list,
                         const struct addrinfo *one);

#endif
