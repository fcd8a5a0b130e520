/* Replicates the deletions, renames and exclusive creations of Python and
 * Node.js, whose packages load this library with dlopen(). The library then
 * stands in front of nothing, so it rewrites the runtime's imports instead. */
#include <dlfcn.h>
#include <fcntl.h>
#include <string.h>

#include "base/match.h"
#include "shim/lookup.h"
#include "shim/preload/imports.h"
#include "shim/syscall/exclusive.h"

#define EXPORT __attribute__((visibility("default")))

/* Returns false if a module could not be changed. */
EXPORT bool marmot_preload_adopt_files(void);

/* The library's own open() would take an SQLite with the extension for one
 * without it. The calls below bind to libc, because that was loaded first.
 * Linux passes a variadic `mode` like a declared one on every processor. */
static int adopted_openat(int directory, const char *name, int flags,
                          mode_t mode)
{
    int lock, fd = exclusive_begin(directory, name, flags, mode, &lock)
                       ? openat(directory, name, flags, mode)
                       : -1;

    exclusive_end(lock);
    return fd;
}

static int adopted_open(const char *name, int flags, mode_t mode)
{
    return exclusive_is_requested(flags)
               ? adopted_openat(AT_FDCWD, name, flags, mode)
               : open(name, flags, mode);
}

static void *replacement(const char *name)
{
    static const char *const own[] = {"unlink",    "unlinkat", "rmdir",
                                      "remove",    "rename",   "renameat",
                                      "renameat2", NULL};

    if (strcmp(name, "open") == 0 || strcmp(name, "open64") == 0) {
        return (void *)adopted_open;
    }
    if (strcmp(name, "openat") == 0 || strcmp(name, "openat64") == 0) {
        return (void *)adopted_openat;
    }
    return is_one_of(name, own)
               ? lookup_in(lookup_module((const void *)own), name)
               : NULL;
}

bool marmot_preload_adopt_files(void)
{
    /* These find libpython, libnode, libuv and libstdc++, if they are shared.
     */
    static const char *const symbols[] = {"Py_Initialize", "napi_create_object",
                                          "uv_fs_unlink", "_ZSt9terminatev"};
    void *program = dlopen(NULL, RTLD_LAZY);
    bool good;

    if (lookup_in(program, "marmot_preload_covers") != NULL) {
        return true; /* Such a library is preloaded. */
    }
    good = imports_redirect(program, replacement);
    for (size_t i = 0; good && i < sizeof symbols / sizeof *symbols; i++) {
        const void *function = lookup_in(program, symbols[i]);

        good = function == NULL ||
               imports_redirect(lookup_module(function), replacement);
    }
    return good;
}
