/* What syscalls.c and syscalls_names.c share. */
#ifndef TESTS_SIM_SYSCALLS_H
#define TESTS_SIM_SYSCALLS_H

#include <errno.h>
#include <sys/stat.h>

#include "tests/sim/fs.h"

/* Turns 0 or -errno into the result of a system call. */
static inline int syscall_result(int rv)
{
    if (rv != 0) {
        errno = -rv;
    }
    return rv != 0 ? -1 : 0;
}

/* A null inode stands for the directory. */
void syscall_stat(const struct location *at, const struct inode *i,
                  struct stat *st);
int syscall_chmod(struct inode *i, mode_t mode);

#endif
