/* Keeps one directory of `marmot run -files` equal on all hosts.
 *
 * The mirror is an ordinary SQLite client. The active host stores the files
 * in a replicated database, and the standbys write them to their directories.
 */
#ifndef HOSTING_MIRROR_MIRROR_H
#define HOSTING_MIRROR_MIRROR_H

#include "hosting/mirror/options.h"
#include "wire/session.h"

struct mirror;

/* Borrows both arguments. */
struct mirror *mirror_new(const struct mirror_options *options,
                          const struct mirror_root *root);
void mirror_free(struct mirror *m);

/* Adds the new mirror `m` to the directories of `first`. Files can move between
 * those directories, so a step of one may also scan the others. */
void mirror_join(struct mirror *m, struct mirror *first);

/* Does a part of the work that `request` calls for, and may block for seconds.
 * Adds problems to `report`, and clears report->ready unless the directory is
 * ready. Returns true if the next step should follow at once. */
bool mirror_step(struct mirror *m, const struct mirror_request *request,
                 int64_t now_ms, struct mirror_report *report);

/* Takes the last request. If the program has exited, only queues its changes.
 */
void mirror_record_exit(struct mirror *m, const struct mirror_request *request,
                        int64_t now_ms);

/* Returns a descriptor that is readable if the running program has changed a
 * file, or -1. mirror_read_events() returns true if a step should follow. */
int mirror_events_descriptor(const struct mirror *m);
bool mirror_read_events(struct mirror *m, int64_t now_ms);

/* Returns true if only an unread event could stand for a file that a commit
 * must wait for. */
bool mirror_is_idle(const struct mirror *m, int64_t now_ms);

/* Returns true if a closed file is not stored, and no commit waits for it. */
bool mirror_lacks_exempt_file(const struct mirror *m);

/* Takes a ticket of the node (node/hosting/files_barrier.h), or 0 to forget
 * all. Returns false if it takes steps to store the ticket's files. */
bool mirror_take_ticket(struct mirror *m, uint64_t ticket, int64_t now_ms);
/* Returns the newest ticket whose files in this lane are stored, or 0. */
uint64_t mirror_stored_ticket(const struct mirror *m, enum files_lane lane);

#endif
