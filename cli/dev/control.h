/* The socket through which marmot dev -send gives commands to a running marmot
 * dev. It is in the run's private directory, which $MARMOT_DEV names.
 *
 *   sender -> run   the command, with the sender's standard output
 *   sender -> run   one byte, with its standard error
 *   run -> sender   one byte, which is the exit status */
#ifndef CLI_DEV_CONTROL_H
#define CLI_DEV_CONTROL_H

#define CONTROL_VARIABLE "MARMOT_DEV"
#define COMMAND_BYTES 65536

struct hosts;

/* Creates the socket, and sets all->control. Returns false after a message. */
bool control_listen(struct hosts *all);

/* If a sender is waiting, calls `run` with its command. The standard output and
 * error are the sender's during that call. */
void control_serve(struct hosts *all,
                   bool (*run)(struct hosts *all, char *command));

/* Sends a command, waits until it has ended, and returns the exit status. */
int control_send(const char *command);

#endif
