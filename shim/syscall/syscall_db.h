/* A managed database in a program whose compiled-in SQLite cannot be given our
 * VFS. The library follows that SQLite through its system calls.
 *
 * The interceptor (shim/syscall/libc.c) passes lock requests and WAL writes to
 * these functions, and acts on the answer. There is one object per process and
 * database, which all connections share as they share SQLite's locks. The
 * object uses the program's descriptors. It never opens or closes the program's
 * files, which would drop their locks. The functions are thread-safe. */
#ifndef SHIM_SYSCALL_SYSCALL_DB_H
#define SHIM_SYSCALL_SYSCALL_DB_H

#include <fcntl.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

struct syscall_db;

/* What to do with a system call. */
enum syscall_answer {
    SYSCALL_DONE = 0, /* The call was carried out; report success. */
    SYSCALL_PASS = 1  /* Make the call unchanged. */
    /* For -errno, skip the call and report that error. */
};

/* Returns true for the lock with which SQLite begins to read a database
 * file. */
bool syscall_db_is_first_lock(const struct flock *l);

/* Returns true for the bytes of a database file that SQLite locks. */
bool syscall_db_is_file_lock(const struct flock *l);

/* Returns true for the lock of a read mark. */
bool syscall_db_is_read_lock(const struct flock *l);

/* Returns true for an exclusive lock of one read mark that may be refused to a
 * checkpoint. That decision never waits. The other marks need no decision. */
bool syscall_db_may_stop_checkpoint(const struct flock *l);

/* Returns true for the lock that only our VFS requests, from another library in
 * the same program. */
bool syscall_db_is_vfs(const struct flock *l);

/* Takes a `path` without symbolic links, and the status of the file that the
 * program has open. Returns NULL if memory runs out. */
struct syscall_db *syscall_db_new(const char *path, const struct stat *file);
/* The program has closed its files. */
void syscall_db_free(struct syscall_db *d);

/* Returns true if `d` has this path and, unless `file` is NULL, this inode. */
bool syscall_db_is(const struct syscall_db *d, const char *path,
                   const struct stat *file);
/* Returns true if `d` is for `file` under a name that the file has lost, and
 * that is not `path`. All connections of a process to one file share a -shm
 * descriptor, so they must all use the syscall_db of the newest name. */
bool syscall_db_was_renamed(const struct syscall_db *d, const char *path,
                            const struct stat *file);

/* Returns true if a node hosts the database. If `look` is set, a cached
 * negative result is checked again. */
bool syscall_db_managed(struct syscall_db *d, bool look);

/* Makes `d` act for another process (shim/run/supervisor.c). All descriptors
 * are then the supervisor's, and the program makes the calls that pass. */
void syscall_db_serve(struct syscall_db *d, pid_t program);
/* Sets the program's number of connections before it requests a write lock or
 * a checked read mark. 2 stands for several. */
void syscall_db_connections(struct syscall_db *d, int count);
/* Sets the program's thread for which the calling thread acts from now on. */
void syscall_db_speak_for(pid_t thread);
/* The process has inherited the file of `as`. */
void syscall_db_identify_as(struct syscall_db *d, const struct syscall_db *as);
const char *syscall_db_path(const struct syscall_db *d);
/* Returns the descriptor that shows the session to be alive, to be lent to the
 * program. Returns -1 if there is none or the program already has it. */
int syscall_db_life(struct syscall_db *d);

/* A program that was refused the write lock sleeps for longer than the node's
 * offer lasts. So the lock is taken on its behalf, and released if the program
 * does not ask again.
 *
 * syscall_db_turn() returns a descriptor that becomes readable at the offer, or
 * -1 if the program is not waiting. syscall_db_hold() takes or releases the
 * lock, and returns the milliseconds until its next call, or -1. */
int syscall_db_turn(struct syscall_db *d);
int syscall_db_hold(struct syscall_db *d);
/* Returns true if syscall_db_hold has a turn to wait for or to give back. */
bool syscall_db_awaits_turn(struct syscall_db *d);
/* Returns true if it has one to give back. */
bool syscall_db_is_held(struct syscall_db *d);
/* Sleeps in place of a refused thread of the program, until that thread should
 * try again or the time is over. */
void syscall_db_sleep_for_program(struct syscall_db *d, uint64_t microseconds);

/* The program has closed its files and lives on. This ends a transaction that
 * it has left open, since the node would wait for the program. */
void syscall_db_abandon(struct syscall_db *d);

/* The program has opened a -wal (1), as each connection does, or closed it
 * (-1). A supervisor, which counts them when needed, passes 0 for an open. */
void syscall_db_connection(struct syscall_db *d, int change);

/* The connections of one process share their locks, so a read that begins while
 * another one lasts makes no system call, and cannot be checked. Returns false
 * if that rules out the connection that was counted last, and reports it. */
bool syscall_db_admits_connection(struct syscall_db *d);
#define SYSCALL_POOL_REFUSAL                                                 \
    "with MARMOT_READ, a program without Marmot's VFS may have only one "    \
    "connection to a database, because the reads of a second one cannot be " \
    "checked. Limit the pool to one connection, or unset MARMOT_READ"

/* Returns true if a read lock may wait for the node, because of MARMOT_READ. */
bool syscall_db_checks_reads(const struct syscall_db *d);

/* Returns true if shared locks and unlocks of the database file pass without a
 * wait and without its descriptor. That stays so for the life of `d`. */
bool syscall_db_lets_readers_open(struct syscall_db *d);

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
/* The same for a write to the main file whose offset is known. */
int syscall_db_write_main(struct syscall_db *d, int64_t offset);
int syscall_db_truncate_main(struct syscall_db *d);
[[nodiscard]] int syscall_db_sync_main(struct syscall_db *d, int fd);

/* Returns true during the first transaction of an empty managed database. Its
 * writes go to syscall_db_write_first instead of syscall_db_write_other. */
bool syscall_db_is_creating(const struct syscall_db *d);
int syscall_db_write_first(struct syscall_db *d, int fd, const void *bytes,
                           size_t len, int64_t offset);

/* Handles a write to the -wal. SYSCALL_DONE means that all bytes were
 * written. */
int syscall_db_write_wal(struct syscall_db *d, int fd, const void *bytes,
                         size_t len, int64_t offset);

/* Call this after a write or sync of a transaction was answered with an error
 * (syscall_db_restart.h). `wal` is the program's descriptor if the file was a
 * -wal, and otherwise -1. */
void syscall_db_note_failure(struct syscall_db *d, int wal);
/* Returns that descriptor if the failure still matters, or -1. */
int syscall_db_failed_wal(const struct syscall_db *d);
/* The program has closed the -wal that had this descriptor. */
void syscall_db_note_closed(struct syscall_db *d, int wal);

/* Returns true if a sleep that begins now can be the busy handler's reaction to
 * a refusal at `refused_us`. */
bool syscall_db_is_busy_sleep(uint64_t refused_us, uint64_t microseconds);

/* Sleeps until a refused writer is offered the lock, at most for the given
 * time. Returns false if this sleep is not a wait for the lock. */
bool syscall_db_sleep(uint64_t microseconds);

#endif
