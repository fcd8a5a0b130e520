/* A stopped open() or openat(): the supervisor opens the files of a managed
 * database on the program's behalf, and lets all other calls pass. */
#ifndef SHIM_OPEN_CALL_H
#define SHIM_OPEN_CALL_H

#include <stdint.h>

struct seccomp_notif;

/* `name_at` is the address of the file name in the program's memory. */
void open_call_answer(const struct seccomp_notif *call, int folder,
                      uint64_t name_at, int flags, int mode);

#endif
