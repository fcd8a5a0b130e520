/* Lets a child process act as the main process of a systemd service.
 *
 * The service manager passes sockets to, and accepts notifications from, only
 * the process that it started. `marmot run` is that process, so it rewrites the
 * variables that name it and relays the program's notifications
 * (sd_listen_fds(3), sd_notify(3)). Without a service manager, these functions
 * do nothing. */
#ifndef SHIM_RUN_SERVICE_H
#define SHIM_RUN_SERVICE_H

#include <sys/socket.h>
#include <sys/types.h>
#include <sys/un.h>

struct service {
    pid_t pid; /* The manager has started this process. */
    int relay; /* Receives the child's notifications, or is -1. */
    struct sockaddr_un manager;
    socklen_t manager_len;
    char relay_name[48]; /* The child's NOTIFY_SOCKET. */
};

/* Call before fork(). Returns 0 or -errno. */
int service_open(struct service *s);
void service_close(const struct service *s);

/* Call in the child. Changes its environment so that it is the main process. */
void service_adopt(const struct service *s);

/* Forwards the pending notifications of `child` and other descendants. */
void service_forward(const struct service *s, pid_t child);

/* Discards the pending notifications. */
void service_discard(const struct service *s);

/* Sends a notification from this process. Returns false if the manager's queue
 * is full, and the caller should try again. */
bool service_notify(const struct service *s, const char *text);

#endif
