/* Runs a program as root, and lets the caller approve each path that the
 * program uses. The caller then needs no knowledge of the program's file
 * formats, or of the files that they can refer to. */
#ifndef HOSTING_SYSTEMD_FILE_TRACE_H
#define HOSTING_SYSTEMD_FILE_TRACE_H

#include <limits.h>

enum file_use {
    FILE_LOOKED_UP, /* The program asks whether the file exists. */
    FILE_OPENED
};

struct file_trace {
    /* Runs in another process, before the program's system call. The path is
     * absolute, and need not exist. If the result is false, the program and its
     * children are killed. */
    bool (*allows)(const void *arg, const char *path, enum file_use use);
    const void *arg;

    /* file_trace_ask() sets these. */
    char refused[PATH_MAX]; /* `allows` has refused this path; or "". */
    int error; /* The program could not be traced for this errno; or 0. */
};

/* Works like system_ask(). The result is NULL also if t->refused or t->error is
 * set. */
char *file_trace_ask(struct file_trace *t, const char *const argv[]);

#endif
