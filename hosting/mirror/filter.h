/* Decides which files the mirror leaves alone. It neither stores, replaces nor
 * deletes them.
 *
 * The application's users choose the names and contents of uploads. A name
 * therefore only selects the evidence to look for, such as a node's socket or
 * the mark of base/own_mark.h. */
#ifndef HOSTING_MIRROR_FILTER_H
#define HOSTING_MIRROR_FILTER_H

#include "hosting/mirror/tree.h"
#include "vfs/shared/directory_rules.h"

/* Increase this when fewer files are left alone. Hosts then copy the entries
 * that their earlier version has skipped. */
#define MIRROR_FILTER_VERSION 1

/* Returns true if the path is excluded, or is reserved for Marmot. */
bool mirror_skips_path(const struct directory_rules *rules, const char *path);

/* If the file is, or is in, one of Marmot's directories, returns the length
 * of that directory's path. Otherwise returns 0. */
size_t mirror_find_own_directory(struct tree *t, const struct tree_file *f);

/* Returns true if the directory `path` is an archive. */
bool mirror_is_archive(const struct tree *t, const char *path);

/* Returns true for a replicated database, a sidecar of any database, a node's
 * other files, and all of a Raft directory or an archive. `f` may be absent. */
bool mirror_skips_file(struct tree *t, const struct tree_file *f);

/* Returns true for a file with SQLite's header, or with its -shm. */
bool mirror_is_sqlite(const struct tree *t, const struct tree_file *f);

/* Returns true for such a file if a part of it is in its -wal or -journal. */
bool mirror_is_busy_database(const struct tree *t, const struct tree_file *f);

/* Returns the errno for which the file cannot be mirrored, or 0. A socket, a
 * pipe or a device has ENXIO. */
int mirror_refusal(const struct tree_file *f);

#endif
