/* The identity of a program under `marmot run`, and acting with that identity.
 *
 * The supervisor opens files and connects to nodes for its programs. A program
 * may have changed its user, groups, capabilities or root directory since it
 * was started, and must not gain the supervisor's access that way. So every
 * operation on a path runs between caller_enter and caller_leave, which change
 * the identity of the current thread only. The exception is a lookup that only
 * lets the program make its own call. */
#ifndef SHIM_CALLER_H
#define SHIM_CALLER_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct caller {
    uid_t user;
    gid_t group;
    gid_t *groups; /* Supplementary groups, owned by this struct. */
    size_t group_count;
    uint64_t capabilities;
    mode_t umask;
    /* A descriptor of the root directory, or -1 if it is the supervisor's. */
    int root;
};

/* Record the supervisor's own identity. Call it before the others. */
bool caller_setup(void);

/* Returns true if thread `tid` resolves absolute paths as the supervisor does.
 * This is much cheaper than caller_init. */
bool caller_has_our_root(pid_t tid);

/* Read the identity of thread `tid`. Returns false if the thread has exited or
 * memory has run out. */
bool caller_init(struct caller *c, pid_t tid);
bool caller_copy(struct caller *to, const struct caller *from);
void caller_close(struct caller *c);

/* Make `c` use the supervisor's root directory, which is correct only for
 * `path`. This lets a supervisor without CAP_SYS_CHROOT serve a sandboxed
 * program. Returns false if the directory of `path` differs between the two. */
bool caller_share_root(struct caller *c, const char *path);

/* Returns false, with nothing changed, if the supervisor lacks the privilege.
 * Do not start threads before caller_leave: they would inherit the identity.
 * Both cost no system call if the identity is the supervisor's own. */
bool caller_enter(const struct caller *c);
void caller_leave(const struct caller *c);

#endif
