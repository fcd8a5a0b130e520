/* Finds the processes of this host, and their ancestors, in /proc. Needs only
 * libc. */
#ifndef BASE_PROCESS_TREE_H
#define BASE_PROCESS_TREE_H

#include <sys/types.h>

#include "base/listing.h"

/* Returns the parent of `pid`, or 0 if it has none, is gone or is hidden. */
pid_t process_parent(pid_t pid);

/* Returns true if `pid` is one of the `count` roots, or descends from one. */
bool process_is_within(pid_t pid, const pid_t *roots, size_t count);

bool process_descends_from(pid_t pid, pid_t ancestor);

struct process_list {
    pid_t pid; /* The current process. */
    pid_t ancestor;
    struct dir_listing proc;
};

/* Visits each descendant of `root`, or each process if `root` is 0. `error` is
 * as for for_each_entry. The ids in the /proc of another PID namespace would
 * name the wrong processes, so the loop then fails with -ESRCH. */
#define for_each_descendant(p, root, error)                                   \
    for (struct process_list p __attribute__((cleanup(process_list_close))) = \
             process_list_open(root, error);                                  \
         process_list_next(&(p));)

struct process_list process_list_open(pid_t ancestor, int *error);
bool process_list_next(struct process_list *l);
void process_list_close(struct process_list *l);

#endif
