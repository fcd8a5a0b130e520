/* marmot status -watch. */
#ifndef CLI_STATUS_WATCH_H
#define CLI_STATUS_WATCH_H

struct call;

/* Calls `show` once a second, also while the node does not answer. Returns an
 * exit status only after a usage error, or if the output is closed. */
int status_watch(const struct call *c, int (*show)(const struct call *c));

#endif
