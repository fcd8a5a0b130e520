/* The programs that use a database on this host, for status.
 *
 * A session names its process and its integration method. Many programs connect
 * for each request, so a process stays in the list until it exits. A program
 * without a session is found by its lock on the database file, and the kernel
 * reveals only one holder of that lock. */
#ifndef NODE_SESSIONS_PROGRAM_LIST_H
#define NODE_SESSIONS_PROGRAM_LIST_H

#include <stdint.h>

#include "base/process_facts.h"
#include "pane/pane.h"

#define PROGRAMS_LISTED_MAX 64u

struct session;

/* The process that held the file's lock at the last tick. */
struct lock_holder {
    pid_t pid; /* 0 if there was none */
    bool is_examined, lacks_marmot;
    struct process_facts facts; /* They are valid with `lacks_marmot`. */
};

/* The processes that have used a database. It is part of struct server, and all
 * zeros is valid. */
struct program_list {
    struct known_program *known; /* Owned, with the oldest first. */
    unsigned count;
    struct lock_holder holder;
};

void program_list_close(struct program_list *l);

/* Takes the value of a SESSION_METHOD. */
void program_list_note_method(struct session *s, uint32_t value);

/* Remembers the process of a session that is ending. */
void program_list_add(struct session *s);

/* Call this once a second. It notices the programs without Marmot that exit
 * before anyone asks for the status. */
void program_list_tick(struct node *n);

/* Calls `each` once for each process that uses database `name`, for at most
 * PROGRAMS_LISTED_MAX processes. */
void program_list_see(struct node *n, const char *name,
                      void (*each)(void *arg, const struct pane_program *p),
                      void *arg);

#endif
