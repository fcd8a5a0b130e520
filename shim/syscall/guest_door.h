/* A managed database as a program uses it that has an SQLite of its own, which
 * cannot be given our VFS: known by the system calls that SQLite makes.
 *
 * Whoever sees these calls (shim/syscall/libc.c) says here which locks are
 * asked for and what is written to the WAL, and does what the answer says. One
 * object for each process and database; all its connections share it, as they
 * share SQLite's locks. Works through the descriptors of the program and never
 * opens or closes one of its files, which would drop its locks. Thread-safe. */
#ifndef VFS_GUEST_DOOR_H
#define VFS_GUEST_DOOR_H

#include <fcntl.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

struct guest_door;

/* What to do with a system call. */
enum door_answer {
    DOOR_DONE = 0, /* it has been done: report success */
    DOOR_PASS = 1  /* let it happen as it is */
    /* -errno: let it not happen, report this */
};

/* Is this the lock with which SQLite begins to read a database file? */
bool guest_door_is_first_lock(const struct flock *l);

/* Is it one of those that readers hold? */
bool guest_door_is_read_lock(const struct flock *l);

/* Only our VFS asks for this one, in another library in the same program. */
bool guest_door_is_vfs(const struct flock *l);

/* `path` without symbolic links, and the file that the program has open. NULL:
 * no memory. */
struct guest_door *guest_door_new(const char *path, const struct stat *file);
/* The program has closed its files. */
void guest_door_free(struct guest_door *d);

/* `file` NULL: whichever is open. */
bool guest_door_is(const struct guest_door *d, const char *path,
                   const struct stat *file);

/* Does a node keep the database? `look`: it may be so since a moment ago. */
bool guest_door_managed(struct guest_door *d, bool look);

/* The door stands in for another process (shim/run/supervisor.c): all files are
 * descriptors of ours, and what passes is done by the program. */
void guest_door_serve(struct guest_door *d, pid_t program);
/* How many it has, before it asks for a lock to write; 2: several. */
void guest_door_connections(struct guest_door *d, int count);
/* For which of its threads this thread asks from now on. */
void guest_door_speak_for(pid_t thread);
/* It has opened this file, or the same one as another program. */
void guest_door_identify(struct guest_door *d, const struct stat *file);
void guest_door_identify_as(struct guest_door *d, const struct guest_door *as);
const char *guest_door_path(const struct guest_door *d);
/* What says that its session lives, to be lent to the program; -1: there is
 * none or the program has it. */
int guest_door_life(struct guest_door *d);

/* A program that was refused sleeps longer than its turn is kept for it. So it
 * is taken for the program when it comes, which makes this descriptor readable
 * (-1: none is waited for), and given back when the program does not.
 * guest_door_hold does either; it returns after how many milliseconds to call
 * it again, or -1. */
int guest_door_turn(struct guest_door *d);
int guest_door_hold(struct guest_door *d);

/* The program has opened a -wal (1), as each connection does, or closed it
 * (-1).
 */
void guest_door_connection(struct guest_door *d, int change);

/* Returns true if a read lock may wait for the node, because of MARMOT_READ. */
bool guest_door_checks_reads(const struct guest_door *d);

/* A lock on the database file, and on the -shm (F_SETLK). Return enum
 * door_answer or -errno. A lock that passed and was refused by the kernel may
 * be asked for once more if the database is managed now. */
int guest_door_lock_main(struct guest_door *d, int fd, const struct flock *l);
int guest_door_lock_shm(struct guest_door *d, int fd, const struct flock *l);

/* A write to the database file, and a sync of it. */
int guest_door_write_main(struct guest_door *d);
int guest_door_sync_main(struct guest_door *d, int fd);

/* Returns true during the first transaction of an empty managed database. Its
 * writes go to guest_door_write_first instead of guest_door_write_main. */
bool guest_door_is_creating(const struct guest_door *d);
int guest_door_write_first(struct guest_door *d, int fd, const void *bytes,
                           size_t len, int64_t offset);

/* A write to the -wal; DOOR_DONE: all of it. */
int guest_door_write_wal(struct guest_door *d, int fd, const void *bytes,
                         size_t len, int64_t offset);

/* A refused writer sleeps: until its turn comes, at most so long. False: this
 * thread waits for nothing. */
bool guest_door_sleep(uint64_t microseconds);

#endif
