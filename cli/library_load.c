/* Loads the extension into a dynamically linked command. */
#include <limits.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/library.h"

bool library_load_vfs(sqlite3 **loader, char *why, size_t size)
{
    const char *library = getenv("MARMOT_LIBRARY");
    char found[PATH_MAX + 64], *message = NULL;

    if (library == NULL &&
        library_find("libmarmot.so", found, sizeof found) != 0) {
        snprintf(why, size,
                 "libmarmot.so is not beside this program: name it in "
                 "MARMOT_LIBRARY");
        return false;
    }
    library = library != NULL ? library : found;
    if (sqlite3_open(":memory:", loader) == SQLITE_OK &&
        sqlite3_db_config(*loader, SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 1,
                          NULL) == SQLITE_OK &&
        sqlite3_load_extension(*loader, library, NULL, &message) == SQLITE_OK) {
        return true;
    }
    snprintf(why, size, "%s: %s", library,
             message != NULL ? message : sqlite3_errmsg(*loader));
    sqlite3_free(message);
    return false;
}
