/* The hosts and the singletons in marmot status. */
#ifndef CLI_STATUS_HOSTS_H
#define CLI_STATUS_HOSTS_H

#include <jansson.h>

/* Prints a line for each singleton. `all` adds its database and generation. */
void status_print_singletons(const json_t *document, bool all);

/* Prints the table of hosts. `all` adds their addresses and versions. */
void status_print_hosts(const json_t *document, bool all);

/* Without `all`, prints only the newest one, and only for a day. */
void status_print_role_moves(const json_t *document, bool all);

#endif
