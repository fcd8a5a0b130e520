/* The databases that the programs under `marmot run` have open: one syscall_db
 * for each of them in each process, with files of our own. */
#ifndef SHIM_SERVED_H
#define SHIM_SERVED_H

#include <poll.h>
#include <stdatomic.h>
#include <stddef.h>
#include <sys/stat.h>
#include <sys/types.h>

#include "shim/run/caller.h"
#include "shim/run/program.h"
#include "shim/run/run.h"
#include "shim/syscall/syscall_db.h"

/* The supervisor's descriptor of one of the program's files. */
struct own_file {
    int fd; /* It is -1 until the program uses the file. */
    struct file_id id;
};

struct use {
    pid_t pid;
    int pidfd;
    struct syscall_db *door;
    /* Another file at the same path gets another use. `pin` keeps this one's
     * inode number from being reused; it is -1 if the path was empty. */
    struct stat file;
    int pin;
    /* This many descriptors of the process lead here. At 0, the use ends. */
    unsigned given;
    uint64_t open_us; /* The sweep of this time found one of them open. */
    atomic_bool
        opening; /* SQLite has locked the file, and opens its WAL next. */
    /* The identity with which the database was first opened. Like a descriptor,
     * it survives a later change of user. Calls into `door` run with it. */
    struct caller caller;
    struct own_file main, shm, wal;
    int *old; /* The `olds` descriptors that they have replaced. */
    unsigned olds;
    bool has_vfs; /* The program's SQLite has our VFS, so all calls pass. */
    /* The file had no replicated content when the program last opened it, and
     * SQLite has not locked it since (shim/syscall/unlocked.h). */
    atomic_bool fillable;
    atomic_bool
        foreign; /* Its last lock on the file was not one of SQLite's. */
    /* Its locks belong to the process, and not to one connection. */
    atomic_bool shares_locks;
    /* Its WAL descriptors are among the first `wal_span` of their region. */
    int wal_span;
    /* This is the id of the call that took the write lock, or 0 without the
     * lock. SQLite keeps the WAL open meanwhile, so served_find() examines it
     * once. */
    _Atomic uint64_t transaction;
    unsigned busy; /* calls that are being answered */
    struct use *next;
};

void served_begin(struct served *served, const struct regions *r);

/* Returns the use that process `pid` makes of the database at the resolved
 * `path`, which stays until served_done. `file` is our descriptor of the
 * database, or -1 if the process opens a sidecar. `caller` is copied. Returns
 * NULL without memory or descriptors, or beyond SERVED_MAX uses. */
struct use *served_open(pid_t pid, const char *path, int file,
                        const struct caller *caller);
/* Returns true if `own` is open on `file`. */
bool served_has_file(const struct own_file *own, struct file_id file);
/* Replaces one of the use's descriptors. The old descriptor stays open, since a
 * thread may be writing to it. */
void served_replace(struct use *u, struct own_file *own, int fd);
/* Records that the program has received this file as descriptor `fd`. */
void served_give(struct use *u, int fd, const struct stat *file);
/* Returns the number of a liveness descriptor that the process no longer needs,
 * and reserves it for `u`. Returns -1 if there is none. `tid` is a thread of
 * the process. */
int served_claim_life(struct use *u, pid_t tid);
/* Finds the use by the program's descriptor, which a child may have inherited.
 * Returns NULL for an unrelated file. Returns NULL and sets *ours for a managed
 * file that cannot be served. With a use, *file is the descriptor's file. */
struct use *served_find(pid_t tid, int fd, bool *ours, struct file_id *file);
/* Returns the cached result of the last served_find(), or NULL. The program may
 * have closed the descriptor since. */
struct use *served_find_again(pid_t tid, int fd);
void served_done(struct use *u);
/* Returns how many connections have the WAL open, up to 2. */
int served_count(const struct use *u);

/* Requests a served_look(), because a program may now await the write lock. */
void served_changed(void);

/* served_news() returns a descriptor that becomes readable when served_look()
 * is due.
 *
 * served_look() ends the uses whose process has exited or closed the database,
 * and does the pending work of the others. It fills `p` with at most `max`
 * descriptors to poll, returns their number, and lowers *timeout_ms to the time
 * until its next call. */
int served_news(void);
int served_look(struct pollfd *p, int max, int *timeout_ms);

#endif
