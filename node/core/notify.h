/* Messages to the service manager that started this process, as sd_notify(3)
 * sends them. They do nothing without NOTIFY_SOCKET in the environment. Only
 * one thread at a time may call them. */
#ifndef NODE_CORE_NOTIFY_H
#define NODE_CORE_NOTIFY_H

#include <signal.h>

/* Lets `systemctl start` return, and the units that follow this one start. */
void notify_ready(void);
/* Sets the line that `systemctl status` shows. */
void notify_status(const char *line);
void notify_stopping(void);

/* This variable names the descriptor of a pipe to the parent (node/init.h). */
#define NOTIFY_INIT_VARIABLE "MARMOT_INIT_FD"

/* The parent sends this signal to the node when the application begins to stop.
 * A node without a handler ignores it. */
#define NOTIFY_STOP_SIGNAL SIGURG

/* Lets the parent start the application of -exec. */
void notify_init(void);

#endif
