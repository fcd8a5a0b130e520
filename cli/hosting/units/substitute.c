/* Root must not let SQLite open a user's file. The names of the tables are
 * therefore taken from the CREATE TABLE statements at the start of the file and
 * of its WAL. That finds the oldest tables, which are enough to compare. */
#include "cli/hosting/units/substitute.h"

#include <string.h>

#include "base/sidecar.h"
#include "cli/hosting/units/processes.h"

#define SCAN_BYTES (1u << 20)
#define CREATE "CREATE TABLE "
#define TABLES_MAX 256u

/* Returns true if it has read the whole file. */
static bool scan(const char *path, struct strings *tables)
{
    static char bytes[SCAN_BYTES + 1];
    size_t len = processes_read_start(path, bytes, SCAN_BYTES);
    const char *at = bytes;

    bytes[len] = '\0';
    while (tables->count < TABLES_MAX &&
           (at = memmem(at, len - (size_t)(at - bytes), CREATE,
                        strlen(CREATE))) != NULL) {
        at += strlen(CREATE);
        at += strspn(at, "\"'`["); /* ALTER TABLE adds quotes. */
        if (strncmp(at, "sqlite_", strlen("sqlite_")) != 0) {
            strings_add(
                tables,
                kept_format("%.*s", (int)strcspn(at, "\"'`]( \t\r\n"), at));
        }
    }
    return len < SCAN_BYTES;
}

static bool list_tables(const char *path, struct strings *tables)
{
    (void)scan(kept_format("%s" SIDECAR_WAL, path), tables);
    return scan(path, tables);
}

bool substitute_matches(const char *local, const struct strings *replicated)
{
    struct strings own = {0};
    bool are_empty = true;

    (void)list_tables(local, &own);
    for (unsigned i = 0; own.count > 0 && i < replicated->count; i++) {
        struct strings tables = {0};

        are_empty &=
            list_tables(replicated->items[i], &tables) && tables.count == 0;
        if (2 * strings_without(&tables, &own).count < tables.count) {
            return true;
        }
    }
    return own.count > 0 && are_empty;
}
