/* Redirects the functions that a loaded module imports.
 *
 * A module that was loaded with RTLD_DEEPBIND, as PHP's extensions are, binds
 * to its own dependencies instead of a preloaded library. */
#ifndef SHIM_PRELOAD_IMPORTS_H
#define SHIM_PRELOAD_IMPORTS_H

/* `handle` comes from dlopen(). `replacement` is called with the name of each
 * imported function, and returns the function to call instead, or NULL. */
void imports_redirect(void *handle, void *(*replacement)(const char *name));

#endif
