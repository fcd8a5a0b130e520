/* The parts of names.h. All paths are absolute, with resolved directories. */
#ifndef SHIM_NAMES_INTERNAL_H
#define SHIM_NAMES_INTERNAL_H

#include <limits.h>

#include "shim/names/names.h"
#include "wire/session.h"

/* ---- local.c ------------------------------------------------------------- */

/* These make the system call, and return 0 or -errno. */
int local_unlink(const char *path, int flags);
int local_rename(const char *from, const char *to, unsigned flags);

/* Returns the path, which the caller frees, or NULL and sets errno. */
char *local_resolve(int directory, const char *name);
/* Returns the path of `name` in the directory of `path`, or NULL. */
char *local_sibling(const char *path, const char *name);

/* Returns true if anything is at NAME-marmot. It allocates no memory, because
 * every call of every program passes here, also from a signal handler. */
bool local_may_have_socket(int directory, const char *name);
/* Returns true if certainly nothing is there. */
bool local_lacks_socket(const char *path);
/* As unlocked_has_node(), but false if the socket is a link to that of a
 * running node's database in another directory. */
bool local_has_node(const char *path);
/* Returns true for a regular file that has a node's socket. */
bool local_is_database(const char *path);
/* Returns true for a directory inside a claim that includes subdirectories. */
bool local_is_claimed_subdirectory(const char *path);

enum sidecar_state {
    SIDECAR_IS_OTHER,
    SIDECAR_IS_IN_USE, /* Its database is replicated and has content. */
    SIDECAR_IS_GONE    /* The node may have removed it with its database. */
};
enum sidecar_state local_sidecar_state(const char *path);

/* Returns the -errno with which the kernel would refuse the call, or 0. */
int local_check_unlink(const char *path);
int local_check_rename(const char *from, const char *to, unsigned flags);
/* Creates `to` with the permissions of `database`. Returns 0 or -errno. */
int local_copy(const char *from, const char *to, const char *database);

/* ---- anchored.c ---------------------------------------------------------- */

/* Returns true for the name of a claim or its rules. It allocates no memory. */
bool anchored_has_claim_name(const char *path);
/* Returns true if that file is also in a node's -db-dir, and not in a copy. */
bool anchored_is_claim(const char *path);
/* Returns -EBUSY if renaming `path` would leave a managed path without its
 * claim or socket, another -errno if that is unknown, and otherwise 0. It reads
 * every directory below `path`. */
int anchored_check_rename(const char *path);
/* Returns likewise if `to` is a symbolic link to a managed path, and `from`
 * would not lead to a managed path in its place. */
int anchored_check_replace(const char *from, const char *to);
/* Logs why the claim at `path` stays, and returns -EBUSY. */
int anchored_refuse_unlink(const char *path);

/* ---- incoming.c ---------------------------------------------------------- */

/* As leftovers_sidecar_length(), but a -journal counts too. */
size_t incoming_sidecar_length(const char *path);
/* If the rename delivers an expected log (delivered.h), returns the path of its
 * database, which the caller frees. Otherwise returns NULL. */
char *incoming_completed_database(const char *from, const char *to);
/* Returns -errno if the rename would bring only a part of a database into a
 * managed path, and otherwise 0. */
int incoming_check(const char *from, const char *to, unsigned flags);
/* Returns true if `database` is in a -db-dir, and not in a linked copy of one.
 */
bool incoming_is_claimed(const char *database);

/* ---- ask.c --------------------------------------------------------------- */

/* No node has taken the request, so nothing has changed. */
#define FILE_NO_NODE 2000

/* Sends SESSION_FILE for the database at `path`. `target` and `saved` may be
 * NULL. Returns an enum file_result, FILE_NO_NODE or -errno. After a drop,
 * `saved` has the name of the saved copy, or is empty. */
int ask_node(const char *path, enum file_operation operation,
             const char *target, char saved[NAME_MAX + 1]);

/* Logs that the call needs the node, and returns -EBUSY. */
int ask_without_node(const char *path);

/* ---- unlink.c, rename.c, directory.c ------------------------------------- */

/* As ask_node(), for FILE_DELETE or FILE_MOVE_OUT, but never FILE_NO_NODE. */
int unlink_database(const char *path, enum file_operation operation,
                    char saved[NAME_MAX + 1]);

/* Logs that a rename into a managed path needs the node, and returns -EBUSY. */
int refuse_without_node(const char *from, const char *to);

/* These return as names_rename(). */
int rename_path(const char *from, const char *to, unsigned flags);
int directory_rename(const char *from, const char *to, unsigned flags);
int directory_move_in(const char *from, const char *to, unsigned flags);
int directory_remove(const char *path);

/* The database or directory at `path` has left its directory on all hosts. */
void directory_note_departure(const char *path);

#endif
