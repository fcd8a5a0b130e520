/* Redirects the functions that a loaded module imports.
 *
 * A module that was loaded with RTLD_DEEPBIND, as PHP's extensions are, binds
 * to its own dependencies instead of a preloaded library. */
#ifndef SHIM_PRELOAD_IMPORTS_H
#define SHIM_PRELOAD_IMPORTS_H

/* `handle` comes from dlopen(). `replacement` is called with the name of each
 * imported function, and returns the function to call instead, or NULL.
 * Returns false if the module could not be changed. */
bool imports_redirect(void *handle, void *(*replacement)(const char *name));

/* Makes the module use its own definition of each symbol that `matches`.
 * Returns false if the module could not be changed. */
bool imports_bind_locally(void *handle, bool (*matches)(const char *name));

/* Returns true if the module certainly imports nothing that `matches`. */
bool imports_lack(void *handle, bool (*matches)(const char *name));

/* Returns true if a function that `matches` may be imported where
 * imports_redirect does not reach: in the module's data, or by a library that
 * was loaded with or after the module. */
bool imports_remain(void *handle, bool (*matches)(const char *name));

#endif
