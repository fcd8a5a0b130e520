/* The supervisor's side of -files: it keeps the mirror process running, and
 * tells it the state of the program (hosting/contract/mirror_control.h). Only
 * closing blocks. Without -files, it only checks that no other host has the
 * flag. */
#ifndef HOSTING_ROLE_MIRROR_LINK_H
#define HOSTING_ROLE_MIRROR_LINK_H

#include <pthread.h>
#include <sys/types.h>

#include "hosting/contract/mirror_control.h"
#include "hosting/role/candidate.h"
#include "wire/singleton_details.h"

struct mirror_link {
    char *const *argv;  /* It is NULL without -files. */
    int fd, process_fd; /* These are the two ends of the socket, or -1. */
    /* The program starts when this eventfd is readable. It may be -1. */
    int gate;
    _Atomic pid_t
        *program; /* The program writes its pid to this shared memory. */
    const char *database;
    uint8_t required; /* The supervisor copies this count from its node. */
    bool lacks_flag;  /* The application has more -files than this host. */
    bool incomplete;  /* The mirror may lack files of the last run. */
    bool gave_up;     /* The cause was a failure of the mirror. */
    pthread_t keeper;
    _Atomic pid_t pid; /* The keeper sets it, and resets it to 0. */
    struct mirror_request request, sent;
    struct mirror_report report;
    uint64_t sent_us, heard_us;
};

/* Borrows the texts. Returns 0 or -errno. The caller has blocked all signals.
 */
int mirror_link_open(struct mirror_link *l, const char *database,
                     char *const *argv);
void mirror_link_close(struct mirror_link *l);

/* Call these before the program's process is created, and after it has exited
 * with the wait status `status`. */
void mirror_link_begin_run(struct mirror_link *l, const struct candidate *c);
void mirror_link_note_exit(struct mirror_link *l, int status);

/* Call this repeatedly once all of the program's processes have exited. Returns
 * true when the last files are stored, or can no longer be stored. */
bool mirror_link_end_run(struct mirror_link *l, const struct candidate *c,
                         uint64_t now_us);

/* Exchanges messages, and copies the mirror's problems to `details`. */
void mirror_link_update(struct mirror_link *l, const struct candidate *c,
                        uint64_t now_us, struct singleton_details *details);

/* Returns true, and prints why, if the exit of the supervisor is a failure. */
bool mirror_link_warn_at_exit(const struct mirror_link *l, int messages);

/* Returns true if the program could not start now for lack of its files, or has
 * lost them while it runs. */
bool mirror_link_lacks_files(const struct mirror_link *l, uint64_t now_us);

#endif
