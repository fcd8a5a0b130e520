/* MARMOT_BEGIN=immediate: a deferred BEGIN takes the write lock.
 *
 * The functions that compile SQL are interposed, and compile BEGIN IMMEDIATE
 * in its place. SQLite then waits and reports errors as it does for that
 * statement. Connections without a replicated database are left alone. */
#ifndef SHIM_PRELOAD_BEGIN_H
#define SHIM_PRELOAD_BEGIN_H

#include "shim/preload/copies.h"

/* Returns true if the variable is set now, or was set at an earlier call. The
 * first call is made when the library loads, because some servers clear the
 * environment later. */
bool begin_read_setting(void);

/* If `name` is a variant of sqlite3_prepare and the variable is set,
 * returns this library's function of that name. Otherwise returns NULL. */
void *begin_replacement(const char *name);

/* Returns the text to run instead of `sql`, or NULL to run `sql` itself. The
 * caller frees the text. */
char *begin_rewrite(const struct copy_calls *c, struct sqlite3 *db,
                    const char *sql);

/* Call after `*statement` was prepared successfully. Replaces the statement if
 * it is a deferred BEGIN. Returns SQLite's result code; on failure *statement
 * is NULL. */
int begin_prepared(const struct copy_calls *c, struct sqlite3 *db,
                   struct sqlite3_stmt **statement);

#endif
