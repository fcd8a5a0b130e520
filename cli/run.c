/* marmot run: the library that is preloaded does the work (shim/run/run.h). */
#include <dlfcn.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/internal.h"

#define LIBRARY "libmarmot-preload.so"

typedef int run_fn(char *const argv[]);
typedef int singleton_fn(const char *database, unsigned grace_s,
                         char *const argv[]);

/* The library needs glibc, and a musl program that loads it does not start.
 * glibc's loader expands $LIB to a directory such as lib/x86_64-linux-gnu, so
 * this prefix leads to the root directory. musl's loader does not expand it,
 * and silently skips a library that it cannot find. */
#define GLIBC_ONLY "/$LIB/../../../.."

/* Puts the library in front of those that are preloaded already. */
static int preload(const char *library)
{
    const char *before = getenv("LD_PRELOAD");
    const char *own = before == NULL ? NULL : strstr(before, LIBRARY);
    char *all;
    int rv;

    if (own != NULL && (own == before || strchr(": ", own[-1]) != NULL)) {
        /* The loader of musl could find the bare name, too. */
        rv = asprintf(&all, "%.*s" GLIBC_ONLY "%s%s", (int)(own - before),
                      before, library, own + strlen(LIBRARY));
    } else if (own != NULL) { /* keep the chosen copy, at its position */
        while (own > before && strchr(": ", own[-1]) == NULL) {
            own--;
        }
        if (own[0] != '/' ||
            strncmp(own, GLIBC_ONLY, strlen(GLIBC_ONLY)) == 0) {
            return 0;
        }
        rv = asprintf(&all, "%.*s" GLIBC_ONLY "%s", (int)(own - before), before,
                      own);
    } else if (before != NULL && before[0] != '\0') {
        rv = asprintf(&all, GLIBC_ONLY "%s:%s", library, before);
    } else {
        rv = asprintf(&all, GLIBC_ONLY "%s", library);
    }
    if (rv < 0) {
        return -1;
    }
    rv = setenv("LD_PRELOAD", all, 1);
    free(all);
    return rv;
}

int run_command(const struct call *c)
{
    char library[PATH_MAX + 64];
    char database[PATH_MAX];
    run_fn *run = NULL;
    singleton_fn *singleton = NULL;
    void *handle;
    int status;

    if (c->argc < 1) {
        cli_fail("usage: marmot run [-singleton DB] -- PROGRAM [ARGUMENT]...");
        return 2;
    }
    if (library_find(LIBRARY, library, sizeof library) != 0) {
        return cli_fail(LIBRARY
                        " is neither beside this program nor in ../lib");
    }
    handle = dlopen(library, RTLD_NOW | RTLD_LOCAL);
    if (handle != NULL) {
        *(void **)&run = dlsym(handle, "marmot_preload_run");
        *(void **)&singleton = dlsym(handle, "marmot_preload_singleton");
    }
    if (run == NULL || singleton == NULL || preload(library) != 0) {
        return cli_fail("%s cannot be loaded: %s", library, dlerror());
    }
    if (c->singleton == NULL) {
        return run(c->argv);
    }
    status = singleton_path(c, database, sizeof database);
    return status != 0 ? status : singleton(database, c->timeout_s, c->argv);
}
