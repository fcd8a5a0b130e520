/* Applies -changes-skip to one database.
 *
 * A pattern keeps matching after the database, a table or a column is renamed,
 * and also applies to a table that may be a copy of the one that it names.
 * The former names are stored in DIR/.skip/UUID, so they survive a restart. */
#ifndef NODE_CHANGES_SKIP_H
#define NODE_CHANGES_SKIP_H

#include <jansson.h>

#include "changes/rows/schema.h"
#include "node/options/options.h"

struct skip {
    const struct capture_skip *patterns;
    const char *db; /* This is the database's name, for the log. */
    /* This object has the database's names as the keys of "databases". In
     * "renamed", each TABLE or TABLE.COLUMN has its former names as keys.
     * "tables" describes the tables of the latest schema. */
    json_t *names;
    /* The keys are names that the database may have had. They are not stored,
     * and the object is NULL while there are none. */
    json_t *assumed;
    uint64_t renames_seen; /* skip_names.c has examined this state. */
    /* The next schema does not directly follow the previous one, so renames are
     * also inferred from "tables". */
    bool jumped;
    char *path; /* The file of `names`, or NULL before skip_open(). */
    bool unsaved;
};

void skip_close(struct skip *s);

/* Loads the former names once. Returns 0, ERR_CORRUPT or -errno. */
int skip_open(struct skip *s, const char *dir, const char *uuid);

/* Records a name of the database. Returns 0, -ENOMEM or -errno. */
int skip_add_database(struct skip *s, const char *name);

/* Also matches the patterns under this name. Returns 0 or -ENOMEM. */
int skip_assume(struct skip *s, const char *name);
bool skip_assumes(const struct skip *s, const char *name);

/* Sets `skipped` in the schema, and matched[i] if pattern i names something.
 * Returns 0 or -ENOMEM. */
int skip_apply(struct skip *s, struct rows_schema *schema, bool *matched);

/* Stores the names if they have changed. Returns 0 or -errno. */
[[nodiscard]] int skip_save(struct skip *s);

/* Removes the stored names of a dropped database. */
void skip_remove(const char *dir, const char *uuid);

#endif
