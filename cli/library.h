/* How commands find and use the client libraries. */
#ifndef CLI_LIBRARY_H
#define CLI_LIBRARY_H

#include <limits.h>
#include <stddef.h>

#include "hosting/contract/library_name.h"

struct sqlite3;

/* Writes the path of a library to `out`. Returns 0, or 1 if it is missing. */
int library_find(const char *name, char *out, size_t size);

/* Writes what library_preload() would add. Returns false if it adds nothing. */
#define LIBRARY_ENTRY_BYTES (PATH_MAX + 128)
bool library_preload_entry(char *entry, size_t size);

/* Adds LIBRARY_PRELOAD to LD_PRELOAD, if the loader can reach it. Otherwise the
 * supervisor alone serves the program. Returns 0, or -1 without memory. */
int library_preload(void);

/* Registers the VFS "marmot". The caller closes *loader in any case. Returns
 * false with the cause in `why`. library_load.c does this with dlopen(), and a
 * static program links dist/builtin_library.c instead. */
bool library_load_vfs(struct sqlite3 **loader, char *why, size_t size);

#endif
