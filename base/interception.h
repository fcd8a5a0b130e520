/* Whether the kernel can stop a program's system calls for `marmot run`.
 *
 * The filter (shim/filter.h) needs SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV.
 * Without that flag, a signal abandons a call that the supervisor is carrying
 * out, and the program can hang. Linux before 5.19 and gVisor lack it. The
 * supervisor must also read the program's memory, which a security module can
 * forbid. Programs then run without the filter (shim/run/unfiltered.h). */
#ifndef BASE_INTERCEPTION_H
#define BASE_INTERCEPTION_H

/* These are SECCOMP_FILTER_FLAG_NEW_LISTENER and _WAIT_KILLABLE_RECV. */
#define INTERCEPTION_FLAGS (1UL << 3 | 1UL << 5)

enum interception {
    INTERCEPTION_AVAILABLE = 1,
    INTERCEPTION_MISSING,
    INTERCEPTION_UNKNOWN /* Another filter forbids the question. */
};

/* Asks the kernel at the first call, which may start a child process and wait
 * for it. Installs no filter. */
enum interception interception_probe(void);

/* Returns what to do about a program that needs the filter, if that is missing.
 * Allocates no memory, and starts no process. */
const char *interception_remedy(void);

#endif
