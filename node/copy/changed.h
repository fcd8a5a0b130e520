/* What others do to the files of a database while this node has them open.
 *
 * Deleted, replaced or written over, the files at the paths are no longer those
 * that are open here. From then on the database is RESTORING: nobody writes
 * here, and health says so, until the files are in order
 * (copy/control/restore.h).
 */
#ifndef NODE_FILES_CHANGED_H
#define NODE_FILES_CHANGED_H

#include "node/core/job.h"
#include "replication/database.h"
#include "vfs/file/rescue.h"

#define CHANGED_MOVED_TEXT "the database file at this path was replaced"

/* What is at the path now? */
enum paths_are changed_paths(const struct database *db);
/* Forgets the file that a session created, once the node has opened or replaced
 * it. Otherwise the node's own repair would look like a program's change. */
void changed_forget_file(struct database *db);
/* The node has moved the files, and makes a new socket. */
void changed_forget_path(struct database *db);

/* Look at the files of `db` now. Returns false if they cannot be examined. */
bool changed_look(struct database *db);

/* Reports a change to the copy, and logs it if it interrupts the service. */
void changed_report(struct database *db, enum path_change change);

/* Does the session have the file that is at the path of its database? Then it
 * may wait for the write lock with it. `lately`: the session has been asked
 * about before. */
bool changed_has_file(const struct session *s, bool lately);

/* Returns true only if the session's file is known to have left the path. */
bool changed_is_moved(const struct session *s);

/* Call after changed_has_file has returned false. Refuses the session as moved,
 * or as busy if the files could not be examined. */
void changed_refuse(struct session *s,
                    void (*refuse)(struct session *s, uint8_t reason,
                                   const char *text));

/* Call when the copy becomes ready. Returns true if the -wal or the -shm has
 * been replaced since a session connected, while the node did not have them
 * open. Such a session must connect again, and then checks its own files. */
bool changed_sidecars_moved(struct database *db);

/* Call before the first part of a commit. A transaction that has read from
 * changed files must not be replicated: its pages would corrupt every copy.
 * Returns true if the session has been refused. */
bool changed_refuses_commit(struct session *s);

/* ---- files that programs make ---- */

/* Is there a database, and all of it? One that is being copied to the path
 * begins with a page that says how large it is going to be. */
bool file_is_whole(const char *path);

/* Has a program put something at the path of a database that had no file? It is
 * looked at once it is whole and nobody writes to it. */
bool file_has_come(const struct database *db);

#endif
