/* Decides whether a file that the node finds may become the cluster's copy.
 *
 * A program may still be copying it. found_file_is_complete() is cheap, and the
 * node leaves a file alone until it agrees. Once the node has locked the file
 * against SQLite, found_file_admit() checks the content. Every found file
 * passes both before it is enrolled. */
#ifndef NODE_COPY_FOUND_FILE_H
#define NODE_COPY_FOUND_FILE_H

#include <stddef.h>

struct apply;
struct checksum;
struct job;

/* Returns true if the file has an SQLite header, and its -wal could supply the
 * pages that it lacks. */
bool found_file_is_long_enough(const char *path);

/* Returns true if the file is long enough, and no program is known to be
 * copying it or its sidecars. The node must not have the file open. */
bool found_file_is_complete(const char *path);

/* Returns true if the file has just been renamed, or has just got its times or
 * permissions. A copier does that before it creates the next file. */
bool found_file_may_get_sidecars(const char *path);

/* Returns 0 if `path` is not the copy of a follower. Returns ERR_MISMATCH, with
 * the cause and the remedy in `why`, if it is one or if that is unknown. */
int found_file_check_follower(const char *path, char *why, size_t size);

/* Checks the job's database, which `a` has open, and shows the progress in its
 * `scan`. The empty `read` gets the hashes of the pages that were read from the
 * main file, so a scan need not read them again.
 *
 * Returns 0, -ECANCELED if the node is stopping, ERR_BUSY if the file changed
 * meanwhile, or ERR_MISMATCH. `why` then continues a sentence about the file.
 */
int found_file_admit(const struct job *job, const struct apply *a,
                     struct checksum *read, char *why, size_t size);

#endif
