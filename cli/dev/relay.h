/* Forwards TCP connections, with one process for each. */
#ifndef CLI_DEV_RELAY_H
#define CLI_DEV_RELAY_H

#include <sys/types.h>

/* Starts a process that listens on the bound socket `listener`. For each
 * connection, a child of that process calls `serve`, and then exits. Returns as
 * keeper_fork(), but only in the parent. */
pid_t relay_start(int listener, void (*serve)(int client, const void *arg),
                  const void *arg);

/* Copies bytes in both directions until the connection ends. While `is_blocked`
 * returns true, the bytes wait, as in a broken network. It may be NULL. */
void relay_copy(int client, int server, bool (*is_blocked)(const void *arg),
                const void *arg);

#endif
