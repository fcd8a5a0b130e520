/* The library's part when `marmot run` has no system call filter
 * (shim/run/unfiltered.h).
 *
 * The supervisor then sees no call, so the library sends its messages to a
 * datagram socket. The variable has the socket's abstract name, followed by a
 * key. Every local user can find the name, so each message begins with the key.
 */
#ifndef VFS_CLIENT_GUEST_UNFILTERED_H
#define VFS_CLIENT_GUEST_UNFILTERED_H

#include <sys/socket.h>
#include <sys/un.h>

#define UNFILTERED_VARIABLE "MARMOT_UNFILTERED"
enum { UNFILTERED_NAME_CHARS = 16, UNFILTERED_KEY_CHARS = 16 };

/* Returns the variable as it was when the library loaded, or NULL. */
const char *guest_unfiltered(void);

/* Fills *out with the socket that `value` names, and returns its length. */
socklen_t guest_unfiltered_address(const char *value, struct sockaddr_un *out);

/* Sends a message to the supervisor, and waits briefly until it is printed,
 * because the program's exit may end its output. Returns false if the program
 * does not run unfiltered. */
bool guest_unfiltered_send(const char *text);

/* The program opens a file for writing, or renames one. Samples it
 * (guest_stored.h), and records it for `marmot doctor -run` unless there is a
 * filter to do so. Leaves errno unchanged. */
void guest_unfiltered_note_written(int directory, const char *name);

/* Defined by libmarmot-preload.so, and NULL without it. libmarmot.so is loaded
 * later, possibly after the program has cleared its environment. */
extern const char *marmot_preload_unfiltered(void)
    __attribute__((weak, visibility("default")));

#endif
