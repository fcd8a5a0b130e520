/* Finds the functions that this library stands in front of. */
#ifndef SHIM_LOOKUP_H
#define SHIM_LOOKUP_H

#include <stdint.h>

/* The linker defines the bounds of this library. */
[[gnu::visibility("hidden")]] extern const char library_start[] __asm__(
    "__ehdr_start");
[[gnu::visibility("hidden")]] extern const char library_end[] __asm__("_end");

static inline bool lookup_is_own(const void *address)
{
    return (uintptr_t)address >= (uintptr_t)library_start &&
           (uintptr_t)address < (uintptr_t)library_end;
}

/* The function `name` of the SQLite that the code at `caller` (an address in
 * it) would have reached without us. NULL when there is none. */
void *lookup_sqlite(const char *name, const void *caller);

/* The next definition after ours, for functions of libc. */
void *lookup_next(const char *name);

/* libc's dlsym. */
typedef void *lookup_fn(void *handle, const char *name);
lookup_fn *lookup_dlsym(void);

/* Where the library (or program) that has this address begins; NULL: nowhere,
 * or it is ours. */
const void *lookup_base(const void *address);

/* That library, which is never unloaded from now on; NULL on failure. */
void *lookup_module(const void *address);
/* `name` in it or its dependencies; NULL when there is none. */
void *lookup_in(void *module, const char *name);

/* A file in the folder of this library, into `path` (`size` bytes). Returns 0,
 * or -1 when the folder is not known or the name too long. */
int lookup_beside(const char *file, char *path, unsigned size);

#endif
