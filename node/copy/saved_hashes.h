/* Decides which databases have a hash file (vfs/file/hash_file.h), and when.
 * Without one, a start reads the whole database.
 *
 * A *large* database has it at all times, which costs up to three syncs in a
 * checkpoint. A smaller one has it only from an orderly stop to the next start.
 */
#ifndef NODE_COPY_SAVED_HASHES_H
#define NODE_COPY_SAVED_HASHES_H

#include "node/node.h"
#include "vfs/file/checksum.h"

struct image_writer;

/* Returns true if the empty *out now has saved hashes of the file of `a`, which
 * the node has not written yet. They are removed unless `is_wanted`. Call it in
 * a job. */
bool saved_hashes_take(const struct node *n, const struct database *db,
                       struct apply *a, bool is_wanted, struct checksum *out);
/* Call this in the same job, with the result of the scan so far. */
void saved_hashes_keep(const struct node *n, const struct database *db,
                       struct apply *a, const struct checksum *scanned);
/* Gives a hash file to a database that has become large. */
void saved_hashes_step(const struct node *n, struct database *db);

/* Call this before `w` is installed, and after the former file is closed. */
void saved_hashes_replace(const struct node *n, const struct database *db,
                          struct image_writer *w);

/* A stop calls the first function for all databases, and then the second one
 * before it closes each file. All files thus wait for one tick of the clock. */
void saved_hashes_prepare(struct database *db);
void saved_hashes_write(const struct node *n, struct database *db);

#endif
