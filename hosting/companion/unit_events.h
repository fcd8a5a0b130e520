/* Tells the controller when to ask systemd about its units.
 *
 * systemd sends every D-Bus signal to each client of the socket that systemctl
 * uses, so this needs no bus daemon. The signals are not decoded. They are only
 * a hint that some unit has changed, and `systemctl show` remains the source of
 * all facts. Without the socket, the controller polls. */
#ifndef HOSTING_COMPANION_UNIT_EVENTS_H
#define HOSTING_COMPANION_UNIT_EVENTS_H

struct unit_events {
    int fd;           /* It is -1 while there is no connection. */
    bool is_accepted; /* systemd has accepted the connection. */
};

/* Connects, unless there is a connection. `runtime` is the descriptor of a
 * RuntimeDirectory=, whose parent also has the socket of its manager. */
void unit_events_connect(struct unit_events *e, int runtime);
void unit_events_close(struct unit_events *e);

/* Reads what has arrived. Returns true if a unit may have changed. */
bool unit_events_read(struct unit_events *e);

#endif
