/* The names under which the old content of a database is saved. A name that
 * exists is never reused: further files of the same second get "-2", "-3" and
 * so on. */
#ifndef BASE_SAVED_FILE_H
#define BASE_SAVED_FILE_H

#include <limits.h>
#include <stddef.h>

#define SAVED_REPLACED_INFIX ".before-marmot-"
#define SAVED_DROPPED_INFIX ".dropped-"
#define SAVED_ATTEMPTS_MAX 999u

enum saved_reason {
    SAVED_REPLACED, /* PATH.before-marmot-YYYYMMDD-HHMMSS, in local time. */
    SAVED_DROPPED   /* PATH.dropped-SECONDS, since the epoch. */
};

enum saved_method { SAVED_BY_LINK, SAVED_BY_RENAME };

/* Writes the name for the given attempt, counted from 1, to save the database
 * at `path` now. Returns 0 or -ENAMETOOLONG. */
int saved_file_name(const char *path, enum saved_reason reason,
                    unsigned attempt, char name[PATH_MAX]);

/* Gives the file `from` an unused name for the database at `path`, and writes
 * that to `name`. The file gets the mark of own_mark.h. The caller syncs the
 * directory. Returns 0 or -errno. */
int saved_file_make(const char *from, const char *path,
                    enum saved_reason reason, enum saved_method method,
                    char name[PATH_MAX]);

/* Returns true if `base_name` is that of a saved file, or of its WAL. */
bool saved_file_matches(const char *base_name);

/* Returns the length of the database's path in `name`, if `name` has exactly
 * the form that saved_file_name() writes, and otherwise 0. */
size_t saved_file_origin(const char *name);

#endif
