/* The hosts of a `peers` line, as seen from this host. A host is a name or an
 * address, with an optional port. */
#ifndef CLI_HOSTING_HOST_PEERS_H
#define CLI_HOSTING_HOST_PEERS_H

#include "base/limits.h"

/* Returns false, after a message, if the name does not resolve. */
bool peers_check_name(const char *host);

/* Writes `host` without its port. An IPv6 address keeps its brackets. */
void peers_without_port(const char *host, char out[ADDRESS_MAX]);

/* Finds the host of the comma-separated `list` that has an address of this
 * machine. Returns the number of such hosts, and writes the first to `out`. */
unsigned peers_find_own(const char *list, char out[ADDRESS_MAX]);

/* Returns true if the IP address `ip` belongs to a host of `list`, and not to
 * this machine. */
bool peers_is_other(const char *list, const char *ip);

/* Writes the wildcard address at which to listen in order to be `host`. */
void peers_bind_for(const char *host, char out[ADDRESS_MAX]);

/* Connects to a host whose node has not answered, and prints a line with the
 * likely cause and the remedy. */
void peers_explain_silence(const char *host);

#endif
