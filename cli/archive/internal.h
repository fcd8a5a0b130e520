/* The commands for an archive:
 *
 *   create.c           marmot create-archive
 *   source.c           opens an archive; asks the node to archive
 *   find.c             finds the files for a restore in the index
 *   released_select.c  does that for the histories of 0.9.0 and earlier
 *   output.c           rebuilds a database into a file or a node
 *   restore.c, restore_all.c   marmot restore from an archive
 *   pairing.c          chooses rows and mirrored files that belong together
 *   history.c          marmot history
 *   status.c           its part of marmot status, and marmot verify -archive
 *
 * A function that returns int returns an exit status, and has printed the
 * reason for a failure. */
#ifndef CLI_ARCHIVE_INTERNAL_H
#define CLI_ARCHIVE_INTERNAL_H

#include "archive/rebuild.h"
#include "archive/released/lineage.h"
#include "archive/timeline.h"
#include "cli/archive/archive.h"

int archive_open(const struct call *c, const char *url, struct storage **out);

/* Writes the database name for `text`, which is a name or a path relative to
 * -db-dir. Returns false if it is neither. */
bool archive_name_of(const char *text, char name[DB_NAME_MAX + 1]);

/* If the URL ends with such a name or path, replaces *s with the whole archive
 * and writes the name. Otherwise `name` becomes "". */
int archive_open_parent(const struct call *c, struct storage **s,
                        char name[DB_NAME_MAX + 1]);

/* What a restore reads. The caller sets the first four fields. */
struct selection {
    struct storage *storage;
    struct rebuild_target target;
    const char *choice; /* It is the value of -history, or NULL. */
    /* The live database writes to this history; or "". */
    char live[HISTORY_ID_BYTES];

    bool has_live;          /* The archive has `live`. */
    bool is_chosen;         /* `choice` names a released history. */
    struct history history; /* Its id is "" if none was selected. */
    struct ltx_chain chain; /* The caller closes it. */
    bool had_begun;         /* The history had begun by the target's time. */
    bool had_ended;         /* Its name was dropped or renamed by then. */
    /* The search began with this history, and left its database to follow the
     * name; or "". */
    char passed_over[HISTORY_ID_BYTES];
    /* This file has the state at that time. Its `last` is 0 if there is none.
     */
    struct ltx_file state;
};

/* ---- find.c ---- */

/* Reads the timeline that the choice, the live history or the archive selects.
 * `out` becomes empty if the index does not apply. `name` may be NULL for all.
 */
int archive_read_index(struct selection *s, const char *name,
                       struct index *out);
/* Returns true if only the released histories can have the target. */
bool archive_predates_index(const struct selection *s, const struct index *x);
/* Prepares `s` for a search among those histories. Returns the name that the
 * database of `row`, which may be NULL, has there; or NULL. */
const char *archive_released_name(struct selection *s, const struct index *x,
                                  const struct index_row *row);

/* Returns true if the row describes its name at the target. */
bool archive_row_covers(const struct selection *s, const struct index_row *row);
/* Warns if the index cannot tell that. */
void archive_warn_of_doubt(const struct selection *s,
                           const struct index_row *row);
/* Returns a row of the database that a restore of `name` means, or NULL. */
const struct index_row *archive_find_row(const struct selection *s,
                                         const struct index *x,
                                         const char *name);

/* Loads the history of the row's database for the target, and sets `had_begun`.
 */
int archive_find_files(struct selection *s, const struct index *x,
                       const struct index_row *row);
/* The same for one name. If the database had not begun, its predecessor serves.
 */
int archive_find_database(struct selection *s, const struct index *x,
                          const char *name, const struct index_row *row);

/* ---- released_select.c ---- */

/* Selects among the histories of `name`, or those directly under the URL if it
 * is "". It starts from the chosen history, the live one or the only head, and
 * goes back to the ancestor that covers the time. */
int archive_select(struct selection *s, const char *name);

/* Call this after archive_select() and before reading the files. It selects an
 * earlier name of the database if that has a later state for the target, and
 * fails if the state may be in a missing file. */
int archive_follow_renames(struct selection *s);

/* A restore of one database calls this instead of archive_follow_renames(). It
 * prefers the database that archive_select() began with, if -history names it
 * or if no database had `name` at the time. */
int archive_follow_database(struct selection *s, const char *name);

/* Asks the node to archive the database as it is now, with a full file if
 * `full` is set, and waits for that. Returns the node's answer (HTTP.md),
 * or NULL after printing the reason, unless the call is quiet. */
json_t *archive_now(const struct call *c, const char *name, bool full);

/* Shows the progress of a rebuild. `arg` is a struct progress. */
void archive_progress(void *arg, uint64_t done_bytes, uint64_t all_bytes);

/* ---- output.c ---- */

struct source {
    const char *url, *name; /* `name` may be NULL. */
    struct selection from;
    char temporary[PATH_MAX];
    struct rebuild_result result;
};

/* `holder` is a database in /status, or the answer of archive_now(). */
const char *archive_history_in(const json_t *holder);
/* Sets the live history, and has the node archive `database` if the target may
 * need that. `database` may be NULL. */
void archive_note_live(const struct call *c, struct source *s,
                       const json_t *database);
int archive_write_file(const struct call *c, struct source *s,
                       const char *file);
/* `relative_path` is that of struct restore_request. */
int archive_replace_live(const struct call *c, struct source *s,
                         const char *beside, const char *relative_path);

/* ---- restore_all.c ---- */

int archive_restore_all(const struct call *c, struct source *common);

#endif
