/* Explains a call that is refused because the supervisor cannot act for it.
 *
 * The files of such a process may be unknown, and so may their node. The
 * message therefore goes to the standard error of `marmot run`. */
#ifndef SHIM_RUN_UNSERVED_H
#define SHIM_RUN_UNSERVED_H

#include <linux/seccomp.h>

/* Prints the reason, once per process, unless the calling thread has been
 * killed. Returns `err`. */
int unserved_refuse(const struct seccomp_notif *call, int err);

#endif
