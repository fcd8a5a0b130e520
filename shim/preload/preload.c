/* LD_PRELOAD: gives programs that know nothing of Marmot its VFS.
 *
 * Stands in front of sqlite3_open and its like, and has the VFS in place before
 * the real one is called (copies.h). Databases that are not managed go through
 * it unchanged. A program that never opens a database never gets that far, and
 * SQLite is forced on nobody.
 *
 * Two kinds of programs pass us by. Who asks dlsym for sqlite3_open in a
 * library (ctypes, JNA, .NET) gets a function of ours. Modules that are loaded
 * with RTLD_DEEPBIND (PHP's) look for it in their own dependencies first; for
 * these the VFS is registered as soon as they are loaded, which is what dlopen
 * is watched for. With MARMOT_BEGIN, both kinds also get our functions that
 * compile SQL.
 *
 * Without effect in set-user-id programs. When libmarmot.so cannot be loaded,
 * databases open as ever, or with MARMOT_REQUIRE=1 not at all. */
#include <dlfcn.h>
#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <string.h>

#include "shim/lookup.h"
#include "shim/preload/begin.h"
#include "shim/preload/copies.h"
#include "shim/preload/imports.h"

#define EXPORT __attribute__((visibility("default")))

enum { SQLITE_CANTOPEN = 14 };

EXPORT int sqlite3_open(const char *name, struct sqlite3 **db);
EXPORT int sqlite3_open16(const void *name, struct sqlite3 **db);
EXPORT int sqlite3_open_v2(const char *name, struct sqlite3 **db, int flags,
                           const char *vfs);

/* The copy of SQLite that the code at `caller` would have reached. */
static struct copy *reached_by(const void *caller)
{
    const void *function = lookup_sqlite("sqlite3_open", caller);

    (void)begin_read_setting();
    return function == NULL ? NULL : copy_of(function);
}

static int refuse(struct sqlite3 **db)
{
    *db = NULL;
    return SQLITE_CANTOPEN;
}

int sqlite3_open(const char *name, struct sqlite3 **db)
{
    struct copy *copy = reached_by(__builtin_return_address(0));

    return copy == NULL ? refuse(db) : copy_open(copy, name, db);
}

int sqlite3_open16(const void *name, struct sqlite3 **db)
{
    struct copy *copy = reached_by(__builtin_return_address(0));

    return copy == NULL ? refuse(db) : copy_open16(copy, name, db);
}

int sqlite3_open_v2(const char *name, struct sqlite3 **db, int flags,
                    const char *vfs)
{
    struct copy *copy = reached_by(__builtin_return_address(0));

    return copy == NULL ? refuse(db) : copy_open_v2(copy, name, db, flags, vfs);
}

/* With musl, a program that uses dlsym is replicated like a compiled-in SQLite,
 * and RTLD_DEEPBIND does not exist. */
#ifdef __GLIBC__

/* ---- dlsym --------------------------------------------------------------- */

struct door {
    int (*open)(const char *name, struct sqlite3 **db);
    int (*open16)(const void *name, struct sqlite3 **db);
    int (*open_v2)(const char *name, struct sqlite3 **db, int flags,
                   const char *vfs);
};

#define DOORS 4

/* The copy behind each door, or NULL. An element is set once, atomically. */
static struct copy *door_copies[DOORS];

/* Whoever has a function by its address says nothing of itself when it calls,
 * so each copy has functions of its own. */
#define DOOR(n)                                                              \
    static int open_##n(const char *name, struct sqlite3 **db)               \
    {                                                                        \
        return copy_open(copy_bypassed(door_copies[n]), name, db);           \
    }                                                                        \
    static int open16_##n(const void *name, struct sqlite3 **db)             \
    {                                                                        \
        return copy_open16(copy_bypassed(door_copies[n]), name, db);         \
    }                                                                        \
    static int open_v2_##n(const char *name, struct sqlite3 **db, int flags, \
                           const char *vfs)                                  \
    {                                                                        \
        return copy_open_v2(copy_bypassed(door_copies[n]), name, db, flags,  \
                            vfs);                                            \
    }
#define DOOR_OF(n)                        \
    {                                     \
        open_##n, open16_##n, open_v2_##n \
    }

DOOR(0)
DOOR(1)
DOOR(2)
DOOR(3)

static const struct door doors[] = {DOOR_OF(0), DOOR_OF(1), DOOR_OF(2),
                                    DOOR_OF(3)};
_Static_assert(sizeof doors / sizeof doors[0] == DOORS, "one each");

/* Returns NULL if all doors are taken. The program then calls that copy
 * directly, and it is replicated like a compiled-in SQLite. */
static const struct door *door_of(struct copy *copy)
{
    for (int i = 0; copy != NULL && i < DOORS; i++) {
        struct copy *there = NULL;

        if (__atomic_compare_exchange_n(&door_copies[i], &there, copy, false,
                                        __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST) ||
            there == copy) {
            return &doors[i];
        }
    }
    return NULL;
}

/* What takes the place of `function`, which was found as `name`. */
static void *door_to(void *function, const char *name)
{
    const struct door *door =
        function == NULL ? NULL : door_of(copy_of(function));

    if (door == NULL) {
        return function;
    }
    if (strcmp(name, "sqlite3_open") == 0) {
        return (void *)door->open;
    }
    if (strcmp(name, "sqlite3_open16") == 0) {
        return (void *)door->open16;
    }
    return strcmp(name, "sqlite3_open_v2") == 0 ? (void *)door->open_v2
                                                : function;
}

/* Calls no function of libc: see lookup_dlsym. */
static bool starts_with(const char *name, const char *prefix)
{
    size_t i = 0;

    while (prefix[i] != '\0' && name[i] == prefix[i]) {
        i++;
    }
    return prefix[i] == '\0';
}

static void *replace(void *function, const char *name)
{
    void *own;

    if (starts_with(name, "sqlite3_open")) {
        return door_to(function, name);
    }
    own = function == NULL ? NULL : begin_replacement(name);
    return own != NULL && door_of(copy_of(function)) != NULL ? own : function;
}

/* libc's dlsym looks at its return address to know what RTLD_NEXT means, so it
 * has to be left by a jump, which compilers make of a call in this place. Only
 * for a search in a certain library may something follow. */
EXPORT void *dlsym(void *restrict handle, const char *restrict name)
{
    lookup_fn *next = lookup_dlsym();

    if (!starts_with(name, "sqlite3_") || handle == RTLD_NEXT ||
        handle == RTLD_DEFAULT) {
        return next(handle, name);
    }
    return replace(next(handle, name), name);
}

/* ---- dlopen -------------------------------------------------------------- */

typedef void *dlopen_fn(const char *, int);

static pthread_once_t dlopen_once = PTHREAD_ONCE_INIT;
static dlopen_fn *next_dlopen;

static void find_dlopen(void)
{
    *(void **)&next_dlopen = lookup_next("dlopen");
}

/* As dlsym: whose search path applies depends on the caller, unless the name
 * has a slash. */
EXPORT void *dlopen(const char *name, int flags)
{
    struct copy *copy;
    void *handle;
    void *open;

    pthread_once(&dlopen_once, find_dlopen);
    if ((flags & RTLD_DEEPBIND) == 0 || name == NULL ||
        strchr(name, '/') == NULL) {
        return next_dlopen(name, flags);
    }
    handle = next_dlopen(name, flags);
    open = lookup_in(handle, "sqlite3_open");
    copy = open == NULL ? NULL : copy_of(open);
    if (copy != NULL) {
        copy_bypassed(copy);
    }
    if (copy != NULL && begin_read_setting()) {
        imports_redirect(handle, begin_replacement);
    }
    return handle;
}
#endif
