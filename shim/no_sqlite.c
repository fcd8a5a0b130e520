#include "shim/no_sqlite.h"

#include "vfs/client/guest_sqlite.h"

/* Discards the messages that would go to SQLite's log. */
static void log_nowhere(int code, const char *format, ...)
{
    (void)code;
    (void)format;
}

static const char *no_version(void)
{
    return "(the program's own)";
}

static const sqlite3_api_routines functions = {.log = log_nowhere,
                                               .libversion = no_version};

void no_sqlite(void)
{
    sqlite3_api = &functions;
}
