/* A program linked to SQLite has it in the global scope, right behind us. A
 * module that was loaded with RTLD_LOCAL (Python's, say) has it among its own
 * dependencies, perhaps under another file name. */
#include "shim/lookup.h"

#include <dlfcn.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define SQLITE_SONAME "libsqlite3.so.0"

#ifdef __GLIBC__
/* The version that glibc began with, which it keeps. */
#ifdef __x86_64__
#define FIRST_VERSION "GLIBC_2.2.5"
#else
#define FIRST_VERSION "GLIBC_2.17"
#endif

/* dlsym is ours in this process, and only dlvsym leads to libc's. Allocators
 * and sanitizers ask for their functions before anything else works, so nothing
 * is called here that they may stand in front of. */
lookup_fn *lookup_dlsym(void)
{
    static void *real;
    void *found = __atomic_load_n(&real, __ATOMIC_RELAXED);
    lookup_fn *function;

    if (found == NULL) {
        found = dlvsym(RTLD_NEXT, "dlsym", FIRST_VERSION);
        __atomic_store_n(&real, found, __ATOMIC_RELAXED);
    }
    *(void **)&function = found;
    return function;
}

void *lookup_next(const char *name)
{
    return lookup_dlsym()(RTLD_NEXT, name);
}
#else
/* musl has no dlvsym, so this library does not replace dlsym there. */
lookup_fn *lookup_dlsym(void)
{
    return dlsym;
}

static ssize_t raw_pwritev2(int fd, const struct iovec *parts, int count,
                            off_t offset, int flags)
{
    return syscall(SYS_pwritev2, fd, parts, count, offset, 0L, flags);
}

static int raw_renameat2(int from_directory, const char *from, int to_directory,
                         const char *to, unsigned flags)
{
    return (int)syscall(SYS_renameat2, from_directory, from, to_directory, to,
                        flags);
}

/* In musl, nothing comes after a library that dlopen() has loaded. */
static void *find_next(const char *name)
{
    void *function = dlsym(RTLD_NEXT, name);

    return function != NULL ? function
                            : lookup_in(dlopen("libc.so", RTLD_LAZY), name);
}

/* A program can find every function that this library exports, so each must
 * work, also if musl lacks it. */
void *lookup_next(const char *name)
{
    const char *suffix = strstr(name, "64");
    char plain[32];

    if (strcmp(name, "pwritev2") == 0 || strcmp(name, "pwritev64v2") == 0) {
        return (void *)raw_pwritev2;
    }
    if (strcmp(name, "renameat2") == 0) {
        return (void *)raw_renameat2;
    }
    if (suffix == NULL || strncmp(name, "sqlite3", strlen("sqlite3")) == 0) {
        return find_next(name);
    }
    snprintf(plain, sizeof plain, "%.*s", (int)(suffix - name), name);
    return find_next(plain);
}
#endif

const void *lookup_base(const void *address)
{
    Dl_info info;

    return !lookup_is_own(address) && dladdr(address, &info) != 0
               ? info.dli_fbase
               : NULL;
}

/* `name` in a library that is loaded already, or in its dependencies. */
static void *find_in(const char *library, const char *name)
{
    void *handle = dlopen(library, RTLD_NOLOAD | RTLD_LAZY);
    void *found = NULL;

    if (handle != NULL) {
        found = lookup_in(handle, name);
        dlclose(handle);
    }
    return lookup_is_own(found) ? NULL : found;
}

void *lookup_sqlite(const char *name, const void *caller)
{
    void *found = lookup_next(name);
    Dl_info info;

    if (found == NULL && dladdr(caller, &info) != 0) {
        found = find_in(info.dli_fname, name);
    }
    if (found == NULL) {
        found = find_in(SQLITE_SONAME, name);
    }
    return found;
}

void *lookup_module(const void *address)
{
    const int flags = RTLD_NOLOAD | RTLD_LAZY | RTLD_NODELETE;
    void *module;
    Dl_info info;

    if (dladdr(address, &info) == 0) {
        return NULL;
    }
    module = dlopen(info.dli_fname, flags);
    /* The program itself has no name that it could be found by. */
    return module != NULL ? module : dlopen(NULL, flags);
}

void *lookup_in(void *module, const char *name)
{
    return module == NULL ? NULL : lookup_dlsym()(module, name);
}

int lookup_beside(const char *file, char *path, unsigned size)
{
    const char *slash;
    Dl_info info;
    int n;

    if (dladdr((const void *)lookup_beside, &info) == 0) {
        return -1;
    }
    slash = strrchr(info.dli_fname, '/');
    n = snprintf(path, size, "%.*s%s",
                 slash == NULL ? 0 : (int)(slash + 1 - info.dli_fname),
                 info.dli_fname, file);
    return n > 0 && (unsigned)n < size ? 0 : -1;
}
