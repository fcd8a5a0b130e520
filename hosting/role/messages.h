/* Prints the messages of a singleton's supervisor without blocking it.
 *
 * The supervisor must stop its program on time even if nothing reads stderr. A
 * thread therefore writes the lines. Their queue is a socket, which a forked
 * child can use too. A line is dropped if the queue is full. */
#ifndef HOSTING_ROLE_MESSAGES_H
#define HOSTING_ROLE_MESSAGES_H

/* Starts the thread. All signals must be blocked. Every line begins with `kind`
 * and `name`. Returns the descriptor of the queue, or -errno. */
int messages_open(const char *kind, const char *name);

void messages_print(int queue, const char *text);

/* Waits up to a second for the queued lines, and closes the queue. */
void messages_close(int queue);

#endif
