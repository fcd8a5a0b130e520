/* Finds a host where `marmot connect` was forgotten. Its application would use
 * a file of its own, while the cluster's copy waits in -unconnected-dir.
 *
 * The node asks its peers where they have the databases of that directory, and
 * looks for an unreplicated file at the same path on this host. */
#ifndef NODE_DIRECTORY_UNCONNECTED_H
#define NODE_DIRECTORY_UNCONNECTED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "wire/file_message.h"

struct node;

/* Part of struct node. */
struct unconnected {
    unsigned next; /* The next queries skip this many databases. */
    uint64_t peer; /* It sent `found`, and is 0 if nothing was found. */
    struct file_message found;
};

/* The node calls this once a second. */
void unconnected_tick(struct node *n);

/* Handles FILE_MESSAGE_LOCATE and FILE_MESSAGE_LOCATION. */
void unconnected_receive(struct node *n, uint64_t peer,
                         const struct file_message *m);

/* Returns true, with the cause and the remedy, while such a file exists. */
bool unconnected_has_file(const struct node *n, char *why, size_t size);

#endif
