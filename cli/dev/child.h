/* The processes, ports and signals of marmot dev. */
#ifndef CLI_DEV_CHILD_H
#define CLI_DEV_CHILD_H

#include <sys/types.h>

/* From now on, SIGINT, SIGTERM and SIGHUP only make child_interrupted() true,
 * and interrupt system calls. */
void child_catch_signals(void);
bool child_interrupted(void);
void child_forget_interrupt(void);

/* As fork(). The child has its own process group, so that Ctrl-C does not reach
 * it, and dies with its parent. It reads /dev/null, and writes to `output`
 * unless that is -1. */
pid_t child_fork(int output);

/* Replaces the process with this program. argv[0] is set here. */
_Noreturn void child_exec_self(const char **argv);

/* Waits for the child, and kills it after an interrupt. Returns true if it has
 * exited with status 0. */
bool child_succeeds(pid_t pid);

/* Binds a loopback socket to *port, or to any port if that is 0, and sets
 * *port. The socket keeps the port from other uses, but a server may bind it
 * with SO_REUSEADDR. Returns the socket or -errno. */
int child_reserve_port(unsigned *port);

/* Returns a socket that is connected to this loopback port, or -1. */
int child_connect(unsigned port);

#endif
