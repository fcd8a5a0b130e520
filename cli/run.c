/* marmot run: the library that is preloaded does the work (shim/run/run.h). */
#include <dlfcn.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/internal.h"

#define LIBRARY "libmarmot-preload.so"

typedef int run_fn(char *const argv[]);

/* In front of what is preloaded already. */
static int preload(const char *library)
{
    const char *before = getenv("LD_PRELOAD");
    size_t size = strlen(library) + 2 + (before != NULL ? strlen(before) : 0);
    char *all;
    int rv;

    if (before == NULL || before[0] == '\0') {
        return setenv("LD_PRELOAD", library, 1);
    }
    if (strstr(before, LIBRARY) != NULL) {
        return 0;
    }
    all = malloc(size);
    if (all == NULL) {
        return -1;
    }
    snprintf(all, size, "%s:%s", library, before);
    rv = setenv("LD_PRELOAD", all, 1);
    free(all);
    return rv;
}

int run_command(const struct call *c)
{
    char library[PATH_MAX + 64];
    run_fn *run = NULL;
    void *handle;

    if (c->argc < 1) {
        cli_fail("usage: marmot run -- PROGRAM [ARGUMENT]...");
        return 2;
    }
    if (library_find(LIBRARY, library, sizeof library) != 0) {
        return cli_fail(LIBRARY
                        " is neither beside this program nor in ../lib");
    }
    handle = dlopen(library, RTLD_NOW | RTLD_LOCAL);
    if (handle != NULL) {
        *(void **)&run = dlsym(handle, "marmot_preload_run");
    }
    if (run == NULL || preload(library) != 0) {
        return cli_fail("%s cannot be loaded: %s", library, dlerror());
    }
    return run(c->argv);
}
