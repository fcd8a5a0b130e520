/* Messages to systemd, as sd_notify(3) sends them. */
#ifndef BASE_SERVICE_MANAGER_H
#define BASE_SERVICE_MANAGER_H

/* `name` is the value of NOTIFY_SOCKET, and may be NULL. Does not block.
 * Returns true if the message was sent. */
bool service_manager_notify(const char *name, const char *text);

/* Sends READY=1, and waits as long as systemd's queue is full. Without that
 * message, systemd would end the service. */
void service_manager_ready(const char *name);

#define SERVICE_MANAGER_FDS_MAX 2u

/* Sends a message with `count` descriptors. If systemd's queue is full, this
 * waits for up to a second. */
bool service_manager_send(const char *name, const char *text, const int *fds,
                          unsigned count);

#endif
