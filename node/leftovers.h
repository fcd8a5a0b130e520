/* The processes that the application of -exec leaves behind when it exits.
 *
 * The caller is a subreaper, so they remain its descendants. Without a /proc of
 * the caller's process namespace, none are found. */
#ifndef NODE_LEFTOVERS_H
#define NODE_LEFTOVERS_H

#include <stddef.h>
#include <sys/types.h>

#define LEFTOVERS_SPARED_MAX 256

struct leftovers {
    pid_t spared[LEFTOVERS_SPARED_MAX];
    size_t n_spared; /* Above the maximum, every process is spared. */
};

/* Call this just before the application starts. It spares the present
 * descendants and their future ones: the node, and any program that an
 * entrypoint has started, such as a log collector. */
void leftovers_init(struct leftovers *l);

/* Sends the signal, which may be 0, to all other descendants. Returns the
 * number of processes that have received it. */
unsigned leftovers_signal(const struct leftovers *l, int number);

#endif
