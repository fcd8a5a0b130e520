#include "shim/preload/begin.h"

#include <fnmatch.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/match.h"
#include "shim/lookup.h"
#include "shim/preload/begin_text.h"
#include "vfs/client/guest_db.h"
#include "vfs/client/guest_settings.h"
#include "vfs/shared/managed.h"

static atomic_bool immediate;

bool begin_read_setting(void)
{
    if (guest_settings_begins_immediate()) {
        atomic_store(&immediate, true);
    }
    return atomic_load(&immediate);
}

__attribute__((constructor)) static void read_at_load(void)
{
    (void)begin_read_setting();
}

void *begin_replacement(const char *name)
{
    bool compiles = starts_with(name, "sqlite3_prepare");

    return compiles && begin_read_setting()
               ? lookup_in(lookup_module(&immediate), name)
               : NULL;
}

/* A copy that hides some of its functions is left alone. */
static bool applies(const struct copy_calls *c)
{
    const struct copy_begin *f = &c->begin;

    return atomic_load(&immediate) && c->prepare_v2 != NULL &&
           c->step != NULL && f->sql != NULL && c->column_int != NULL &&
           c->finalize != NULL && f->db_filename != NULL &&
           f->db_readonly != NULL;
}

static bool is_replicated(const char *path)
{
    char *marker;
    bool replicated;

    if (path == NULL || path[0] == '\0') {
        return false;
    }
    marker = guest_path_marker(path);
    replicated = (marker != NULL && guest_path_managed(marker)) ||
                 managed_claim_find(path) > 0;
    free(marker);
    return replicated;
}

/* Before SQLite 3.39, attached databases cannot be listed. */
static bool writes_replicated(const struct copy_begin *f, struct sqlite3 *db)
{
    const char *schema = "main";

    for (int i = 2; schema != NULL; i++) {
        if (f->db_readonly(db, schema) == 0 &&
            is_replicated(f->db_filename(db, schema))) {
            return true;
        }
        schema = f->db_name != NULL ? f->db_name(db, i) : NULL;
    }
    return false;
}

/* VACUUM attaches its output, and prepares a BEGIN that must not write to it
 * before the page size is set. Newer versions give the output a random name. */
static bool is_vacuuming(const struct copy_begin *f, struct sqlite3 *db)
{
    for (int i = 2; f->db_name != NULL && f->db_name(db, i) != NULL; i++) {
        if (fnmatch("vacuum_????????????????", f->db_name(db, i), 0) == 0) {
            return true;
        }
    }
    return f->db_filename(db, "vacuum_db") != NULL;
}

/* BEGIN IMMEDIATE fails on such a connection. */
static bool is_query_only(const struct copy_calls *c, struct sqlite3 *db)
{
    struct sqlite3_stmt *pragma = NULL;
    bool on;

    c->prepare_v2(db, "PRAGMA query_only", -1, &pragma, NULL);
    on = pragma != NULL && c->step(pragma) == SQLITE_ROW &&
         c->column_int(pragma, 0) != 0;
    c->finalize(pragma);
    return on;
}

char *begin_rewrite(const struct copy_calls *c, struct sqlite3 *db,
                    const char *sql)
{
    char *text = db != NULL && sql != NULL && applies(c)
                     ? begin_text_rewrite(sql)
                     : NULL;

    if (text != NULL && (!writes_replicated(&c->begin, db) ||
                         is_vacuuming(&c->begin, db) || is_query_only(c, db))) {
        free(text);
        return NULL;
    }
    return text;
}

/* SQLite has already found the end of the statement, and returns its text in
 * UTF-8 whichever function prepared it. */
int begin_prepared(const struct copy_calls *c, struct sqlite3 *db,
                   struct sqlite3_stmt **statement)
{
    char *text = *statement != NULL && applies(c)
                     ? begin_rewrite(c, db, c->begin.sql(*statement))
                     : NULL;
    int rc;

    if (text == NULL) {
        return SQLITE_OK;
    }
    c->finalize(*statement);
    rc = c->prepare_v2(db, text, -1, statement, NULL);
    free(text);
    return rc;
}
