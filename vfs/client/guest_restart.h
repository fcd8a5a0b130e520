/* Ends a process that would otherwise report a wrong result, so that its
 * supervisor restarts it. The library ends a program nowhere else.
 *
 * guest_driver.h decides that with the VFS, and
 * shim/syscall/syscall_db_restart.h without it. Neither does so with
 * MARMOT_AFTER_FAILURE=continue. */
#ifndef VFS_CLIENT_GUEST_RESTART_H
#define VFS_CLIENT_GUEST_RESTART_H

#include "vfs/client/guest_report.h"

/* The supervisor of `marmot run` takes this message for no text to print, but
 * for the news that one of its processes exits to be restarted. */
#define GUEST_RESTART_NOTICE "a process exits to be restarted"

/* While a restart is due, the process has a mapping by which a companion can
 * restart it in order (DRIVER_RESTART_MAPPING). *mapping is NULL at first. Both
 * functions may be called repeatedly. */
void guest_restart_announce(void *_Atomic *mapping);
void guest_restart_withdraw(void *_Atomic *mapping);

/* Prints the reason, reports it to the node of `path`, and ends the process.
 * That is `supervised`, or the calling process if `supervised` is NULL. */
void guest_restart_now(const char *path, const struct guest_program *supervised,
                       const char *reason);

/* Does so because `driver` believes in a transaction that does not exist. */
void guest_restart_driver(const char *path,
                          const struct guest_program *supervised,
                          const char *driver);

#endif
