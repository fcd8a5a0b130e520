/* Chooses states of rows and of mirrored files that belong together, for
 * marmot restore -all -at.
 *
 * The archive has one state of each database for each interval, with the time
 * of the state's last commit. The last states before a time can thus be from
 * different intervals, and a row would then lack its file:
 *
 * - If the files are older, they lack the uploads of the rows. Their next state
 *   is no remedy, because it can have the deletion that the user wants to undo.
 *   The rows go back instead, to before the first commit that the files lack.
 * - If the files are newer, they lack those that were deleted with their rows.
 *   The files go back, but only to a state that has all uploads of the rows.
 *
 * The archive does not tell which databases a singleton writes, so all count.
 * Call pairing_note_files() for each files database, then pairing_choose_rows()
 * for each other database, and then pairing_choose_files(). Each takes the
 * result of archive_find_files() for the requested time, and returns an exit
 * status. */
#ifndef CLI_ARCHIVE_PAIRING_H
#define CLI_ARCHIVE_PAIRING_H

#include "cli/archive/internal.h"

struct pairing {
    const struct index *index;
    /* The files lack the commits from `files_outdated_ms` on, which their state
     * of `files_next_ms` has. That is 0 if there is no such state. */
    int64_t files_outdated_ms, files_next_ms;
    /* The chosen rows have commits up to `rows_ms`, and lack some from
     * `rows_outdated_ms` on. */
    int64_t rows_ms, rows_outdated_ms;
};

void pairing_init(struct pairing *p, const struct index *index);

int pairing_note_files(struct pairing *p, struct selection *s,
                       const struct index_row *row);

/* These may move the target of `s` back. */
int pairing_choose_rows(struct pairing *p, struct selection *s,
                        const struct index_row *row);
int pairing_choose_files(const struct pairing *p, struct selection *s,
                         const struct index_row *row);

#endif
