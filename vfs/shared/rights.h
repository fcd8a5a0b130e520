/* Who may use a database, and what lies beside it.
 *
 * The rights of the database file are the rights: who may write it may write
 * through the node, who may read it may read, and nobody else has anything.
 *
 * A managed database has two users, the application's and the node's, which
 * share a group and a folder. SQLite makes a database with 0644 less the umask,
 * and -wal and -shm with the mode of the database, so that what is needed is
 * the group's right to write.
 *
 * For guests as well: only libc, and no descriptor is opened. */
#ifndef VFS_RIGHTS_H
#define VFS_RIGHTS_H

#include <stdbool.h>
#include <sys/stat.h>
#include <sys/types.h>

/* The mode of a new database that SQLite would make with `mode` in a folder of
 * mode `folder`: whoever may read it, and may put another file in its place
 * anyway, may write it as well. */
mode_t rights_of_new(mode_t folder, mode_t mode);

/* ---- files beside a database --------------------------------------------- */

/* What a right to the database becomes. */
enum rights_as {
    RIGHTS_SAME,          /* the same: another copy, its -wal and -shm */
    RIGHTS_WITHOUT_CHOWN, /* The same, but the file keeps owner and group. */
    RIGHTS_OF_READERS, /* who may read it has this one to itself: the socket */
    RIGHTS_OF_WRITERS  /* who may write it has, others nothing: the slot word */
};

/* `fd` is a file or a socket, also as an O_PATH descriptor. Return 0 or -errno.
 *
 * Owner and group are given as far as this process may. Where it may not, an
 * access list names them; on a file system without lists another group than the
 * one that was meant gets what everybody has. */

/* Those of the file at `path`, with its access list. */
int rights_copy(int fd, const char *path, enum rights_as as);
/* The same, but others get nothing if `closed` has S_IRWXO, and neither do
 * groups and named users if it has S_IRWXG. */
int rights_copy_except(int fd, const char *path, enum rights_as as,
                       mode_t closed);

/* `mode`, and the owner and group of `like`. */
int rights_give(int fd, const struct stat *like, mode_t mode);

/* Closes the file to all but its owner and `user`, which gets the permissions
 * in `may`, such as R_OK | W_OK. */
int rights_share_private(int fd, uid_t user, mode_t may);

/* Sets `mode` on a file or directory, but gives the group's part of it to
 * `group`. The file's own group gets what others get. */
int rights_share_group(int fd, gid_t group, mode_t mode);

/* Returns true if the file has an access control list. */
bool rights_has_list(const char *path);

/* Finds the owner of the file at `path`, and what its owner, its group and
 * others may do. With an access list, st_mode does not tell what the group may.
 */
int rights_mode(const char *path, uid_t *owner, mode_t *mode);

/* ---- who is at the other end of a Unix socket ---------------------------- */

struct peer {
    pid_t pid;
    uid_t uid;
    gid_t gid;
};

/* As it was when it connected, or listened. Returns 0 or -errno. */
int peer_of(int socket, struct peer *out);

enum may { MAY_NOTHING, MAY_READ, MAY_WRITE };

/* What the peer may do with the database at `path`. Where there is none yet, it
 * is who may make one that counts. */
enum may rights_of_peer(int socket, const struct peer *p, const char *path);

/* May the peer be given what is written to the database at `path`? That is
 * root, the owner of the file or of its folder, and whoever may write the file
 * anyway. */
bool rights_trust(int socket, const struct peer *p, const char *path);

/* Returns true if the peer may be asked to rename or delete `path`. That also
 * includes a peer that can rename every file in the directory anyway. */
bool rights_trust_names(int socket, const struct peer *p, const char *path);

/* Returns 0 if the peer may delete or replace the file at `path`, and otherwise
 * the -errno of unlink(2). */
int rights_check_unlink(int socket, const struct peer *p, const char *path);

#endif
