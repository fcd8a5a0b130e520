/* `marmot recover`. */
#ifndef NODE_RECOVER_H
#define NODE_RECOVER_H

struct call;

/* `marmot recover`; returns the exit status. */
int recover_run(const struct call *c);

#endif
