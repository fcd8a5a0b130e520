/* A managed database as a program uses it that has an SQLite of its own, which
 * cannot be given our VFS: known by the system calls that SQLite makes.
 *
 * Whoever sees these calls (shim/syscall/libc.c) says here which locks are
 * asked for and what is written to the WAL, and does what the answer says. One
 * object for each process and database; all its connections share it, as they
 * share SQLite's locks. Works through the descriptors of the program and never
 * opens or closes one of its files, which would drop its locks. Thread-safe. */
#ifndef SHIM_SYSCALL_SYSCALL_DB_H
#define SHIM_SYSCALL_SYSCALL_DB_H

#include <fcntl.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

struct syscall_db;

/* What to do with a system call. */
enum syscall_answer {
    SYSCALL_DONE = 0, /* it has been done: report success */
    SYSCALL_PASS = 1  /* let it happen as it is */
    /* -errno: let it not happen, report this */
};

/* Is this the lock with which SQLite begins to read a database file? */
bool syscall_db_is_first_lock(const struct flock *l);

/* Returns true for the bytes of a database file that SQLite locks. */
bool syscall_db_is_file_lock(const struct flock *l);

/* Is it one of those that readers hold? */
bool syscall_db_is_read_lock(const struct flock *l);

/* Only our VFS asks for this one, in another library in the same program. */
bool syscall_db_is_vfs(const struct flock *l);

/* `path` without symbolic links, and the file that the program has open. NULL:
 * no memory. */
struct syscall_db *syscall_db_new(const char *path, const struct stat *file);
/* The program has closed its files. */
void syscall_db_free(struct syscall_db *d);

/* `file` NULL: whichever is open. */
bool syscall_db_is(const struct syscall_db *d, const char *path,
                   const struct stat *file);

/* Does a node keep the database? `look`: it may be so since a moment ago. */
bool syscall_db_managed(struct syscall_db *d, bool look);

/* The door stands in for another process (shim/run/supervisor.c): all files are
 * descriptors of ours, and what passes is done by the program. */
void syscall_db_serve(struct syscall_db *d, pid_t program);
/* How many it has, before it asks for a lock to write; 2: several. */
void syscall_db_connections(struct syscall_db *d, int count);
/* For which of its threads this thread asks from now on. */
void syscall_db_speak_for(pid_t thread);
/* The process has inherited the file of `as`. */
void syscall_db_identify_as(struct syscall_db *d, const struct syscall_db *as);
const char *syscall_db_path(const struct syscall_db *d);
/* What says that its session lives, to be lent to the program; -1: there is
 * none or the program has it. */
int syscall_db_life(struct syscall_db *d);

/* A program that was refused sleeps longer than its turn is kept for it. So it
 * is taken for the program when it comes, which makes this descriptor readable
 * (-1: none is waited for), and given back when the program does not.
 * syscall_db_hold does either; it returns after how many milliseconds to call
 * it again, or -1. */
int syscall_db_turn(struct syscall_db *d);
int syscall_db_hold(struct syscall_db *d);
/* Returns true if syscall_db_hold has a turn to wait for or to give back. */
bool syscall_db_awaits_turn(struct syscall_db *d);
/* Sleeps in place of a refused thread of the program, until that thread should
 * try again or the time is over. */
void syscall_db_sleep_for_program(struct syscall_db *d, uint64_t microseconds);

/* The program has opened a -wal (1), as each connection does, or closed it
 * (-1). A supervisor, which counts them when needed, passes 0 for an open. */
void syscall_db_connection(struct syscall_db *d, int change);

/* Returns true if a read lock may wait for the node, because of MARMOT_READ. */
bool syscall_db_checks_reads(const struct syscall_db *d);

/* A lock on the database file, and on the -shm (F_SETLK). Return enum
 * syscall_answer or -errno. A lock that passed and was refused by the kernel
 * may be asked for once more if the database is managed now. */
int syscall_db_lock_main(struct syscall_db *d, int fd, const struct flock *l);
int syscall_db_lock_shm(struct syscall_db *d, int fd, const struct flock *l);

/* The same for F_OFD_SETLK. `connection` is the program's descriptor number. */
int syscall_db_ofd_main(struct syscall_db *d, int fd, const struct flock *l,
                        int connection);
int syscall_db_ofd_shm(struct syscall_db *d, int fd, const struct flock *l,
                       int connection);

/* Reports a refused change of the journal or locking mode, if there was one.
 * Call it when the program exits. */
void syscall_db_report_mode(struct syscall_db *d);

/* Decides about a write to the database or its WAL that cannot be part of a
 * replicated transaction. It passes only if the database is not managed. */
int syscall_db_write_other(struct syscall_db *d);
int syscall_db_truncate_main(struct syscall_db *d);
int syscall_db_sync_main(struct syscall_db *d, int fd);

/* Returns true during the first transaction of an empty managed database. Its
 * writes go to syscall_db_write_first instead of syscall_db_write_other. */
bool syscall_db_is_creating(const struct syscall_db *d);
int syscall_db_write_first(struct syscall_db *d, int fd, const void *bytes,
                           size_t len, int64_t offset);

/* A write to the -wal; SYSCALL_DONE: all of it. */
int syscall_db_write_wal(struct syscall_db *d, int fd, const void *bytes,
                         size_t len, int64_t offset);

/* Returns true if a sleep that begins now can be the busy handler's reaction to
 * a refusal at `refused_us`. */
bool syscall_db_is_busy_sleep(uint64_t refused_us, uint64_t microseconds);

/* A refused writer sleeps: until its turn comes, at most so long. False: this
 * thread waits for nothing. */
bool syscall_db_sleep(uint64_t microseconds);

#endif
