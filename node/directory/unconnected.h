/* Finds a host where `marmot connect` was forgotten. Its application would use
 * a file of its own, while the cluster's copy waits in -db-dir.
 *
 * The node asks its peers where they have the databases of that directory, and
 * looks for an unreplicated file at the same path on this host. It also asks
 * the archive, because no peer is connected just after a recovery. */
#ifndef NODE_DIRECTORY_UNCONNECTED_H
#define NODE_DIRECTORY_UNCONNECTED_H

#include <stddef.h>
#include <stdint.h>

#include "wire/file_message.h"

struct database;
struct node;

/* Writes the path where programs have used the database, if that is known. */
typedef void (*unconnected_locate_cb)(const struct node *n,
                                      const struct database *db, char *path,
                                      size_t size);

/* Release the result with free(). */
struct unconnected *unconnected_new(void);

/* The node calls this once a second. */
void unconnected_tick(struct node *n, unconnected_locate_cb archived);

/* Returns false if `db` is NULL or is in -unconnected-dir. */
bool unconnected_may_be_in_use(const struct node *n, const struct database *db);

/* Handles FILE_MESSAGE_LOCATE and FILE_MESSAGE_LOCATION. */
void unconnected_receive(struct node *n, uint64_t peer,
                         const struct file_message *m);

/* Returns true, with the cause and the remedy, while such a file exists. */
bool unconnected_has_file(const struct node *n, char *why, size_t size);

#endif
