/* How many databases fit into this process, and what an idle one keeps open.
 *
 * An idle database has DESCRIPTORS_IDLE descriptors: the database file and the
 * -shm, whose locks keep plain programs from writing, and its socket. Its other
 * files are closed about two seconds after its last use, or earlier if too many
 * databases are in use. A database with a connected program keeps them open. */
#ifndef NODE_CATALOG_DESCRIPTORS_H
#define NODE_CATALOG_DESCRIPTORS_H

#include <stddef.h>
#include <stdint.h>

#define DESCRIPTORS_IDLE 3u

struct conditions;
struct database;
struct node;
struct process_limits;

/* Release the result with free(). */
struct descriptors *descriptors_new(void);
/* Keeps l->mappings if the kernel's setting cannot be opened. */
void descriptors_read_limits(struct process_limits *l);
/* Call this at the end of each step of a database. */
void descriptors_step(struct node *n, struct database *db);
/* Call this before a database is freed. */
void descriptors_forget(struct node *n, struct database *db);
/* Call this once a second. */
void descriptors_tick(struct node *n);
/* Releases the -shm of an idle database again, after a check has read it. One
 * read makes 32 KiB resident. */
void descriptors_checked(struct database *db);

/* Returns true if the node cannot host one more database, with the reason and
 * the remedy in `why`. A database that `exists` in the cluster, or was hosted
 * here before, may use a part of the reserve. */
bool descriptors_refuse(const struct node *n, const char *name, bool exists,
                        char *why, size_t size);

/* Returns how many descriptors the connections of followers may use. */
uint64_t descriptors_spare(const struct node *n);

/* Reports every limit that is 90% used. */
void descriptors_conditions(const struct node *n, struct conditions *found);

#endif
