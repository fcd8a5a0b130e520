/* How `marmot exec` takes the place of a stopped singleton that has -files.
 *
 * The command, a *tool*, connects to a SOCK_SEQPACKET socket in the companion's
 * runtime directory, which only root can use. The supervisor takes the role for
 * it, and answers TOOL_ADMITTED once the directories are current. The tool
 * shuts its end down when its program has exited, and gets a last answer. */
#ifndef HOSTING_CONTRACT_TOOL_CONTROL_H
#define HOSTING_CONTRACT_TOOL_CONTROL_H

#include "wire/singleton.h"

enum tool_state {
    TOOL_UNNEEDED, /* The application is not stopped. */
    TOOL_ADMITTED,
    TOOL_STORED, /* The mirror has the files, or still follows other tools. */
    TOOL_INCOMPLETE /* It may lack some, or the role was lost. */
};

struct tool_answer {
    enum tool_state state;
    struct singleton_instance instance; /* An admitted tool belongs to it. */
};

/* Listens in the runtime `directory`, or connects to the socket there. Returns
 * a descriptor, or -1 with errno. */
int tool_socket_open(const char *directory, bool listens);

#endif
