/* Detects changes by other programs to the files that this node has open.
 *
 * If a database's files are deleted, replaced or overwritten, the database
 * becomes RESTORING. Local writes are refused, and health reports the state,
 * until the files are repaired (copy/control/restore.h). */
#ifndef NODE_FILES_CHANGED_H
#define NODE_FILES_CHANGED_H

#include "node/core/job.h"
#include "replication/database.h"
#include "vfs/file/rescue.h"

#define CHANGED_MOVED_TEXT "the database file at this path was replaced"

/* Compares the files at the database's path with those that the node knows. */
enum paths_are changed_paths(const struct database *db);
/* Forgets the file that a session created, once the node has opened or replaced
 * it. Otherwise the node's own repair would look like a program's change. */
void changed_forget_file(struct database *db);
/* The node has moved the files, and makes a new socket. */
void changed_forget_path(struct database *db);

/* Checks the files of `db` for changes. Returns false if they cannot be
 * examined. */
bool changed_look(struct database *db);
/* Looks for a late -wal or -journal (vfs/file/late_log.h). This costs system
 * calls, so no open or commit waits for it. */
void changed_look_at_logs(struct database *db);

/* Reports a change to the copy, and logs it if it interrupts the service. */
void changed_report(struct database *db, enum path_change change);

/* Returns true if the session has opened the file that is now at the database's
 * path, and so may wait for the write lock. Set `lately` if the session has
 * been checked before. */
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

/* Returns true if a program has put content at the path of a database whose
 * file was missing or empty. The node examines that file once it is complete
 * and has no writer. */
bool file_has_come(const struct database *db);

/* Call this when the node has created the slot file `fd`. A program can replace
 * that file before the watcher first looks at it. */
void changed_note_slot_file(struct database *db, int fd);

#endif
