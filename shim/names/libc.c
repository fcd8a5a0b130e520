/* LD_PRELOAD: replaces libc's functions that rename and delete files. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/linux_calls.h"
#include "shim/filter.h"
#include "shim/lookup.h"
#include "shim/names/names.h"
#include "shim/null_name.h"
#include "vfs/client/guest_unfiltered.h"

#define EXPORT __attribute__((visibility("default")))

/* Some programs call these functions before any constructor has run. */
static void *next(void **cache, const char *name)
{
    void *function = __atomic_load_n(cache, __ATOMIC_RELAXED);

    if (function == NULL) {
        function = lookup_next(name);
        __atomic_store_n(cache, function, __ATOMIC_RELAXED);
    }
    return function;
}

/* On x86-64 and AArch64, all six arguments are in registers, and a function
 * ignores those that it does not declare. */
typedef int register_fn(long, long, long, long, long, long);

static int clear_registers(long a, long b, long c, long d, long e, long f)
{
    return (a | b | c | d | e | f) != 0;
}

/* Makes a call that the library has decided. libc leaves the sixth argument in
 * its register, so the filter of `marmot run` lets the call pass. A raw system
 * call would bypass other preloaded libraries, such as fakeroot.
 *
 * If such a library overwrites the register, the supervisor decides again. A
 * signal can then interrupt the call, and programs do not expect EINTR. */
static int pass(void **cache, const char *name, const long a[5])
{
    register_fn *function = (register_fn *)next(cache, name);
    register_fn *volatile clear = clear_registers;
    int rv = (int)TEMP_FAILURE_RETRY(
        function(a[0], a[1], a[2], a[3], a[4], NAMES_OWN_CALL));

    (void)clear(0, 0, 0, 0, 0, 0); /* A later call must not inherit the mark. */
    return rv;
}

#define PASS(cache, name, ...) \
    pass(&(cache), #name, (const long[5]){__VA_ARGS__})

/* These two return 0, -1 with errno, or NAMES_PASS with errno unchanged. */

static int try_unlink(int directory, const char *name, int flags)
{
    int before = errno;
    int rv =
        name_is_null(name) ? NAMES_PASS : names_unlink(directory, name, flags);

    errno = rv < 0 ? -rv : before;
    return rv < 0 ? -1 : rv;
}

static int try_rename(int from_directory, const char *from, int to_directory,
                      const char *to, unsigned flags)
{
    int before = errno;
    int rv = name_is_null(from) || name_is_null(to)
                 ? NAMES_PASS
                 : names_rename(from_directory, from, to_directory, to, flags);

    guest_unfiltered_note_written(to_directory, to);
    errno = rv < 0 ? -rv : before;
    return rv < 0 ? -1 : rv;
}

EXPORT int unlink(const char *name)
{
    static void *cache;
    int rv = try_unlink(AT_FDCWD, name, 0);

    return rv == NAMES_PASS ? PASS(cache, unlink, (long)name) : rv;
}

EXPORT int unlinkat(int directory, const char *name, int flags)
{
    static void *cache;
    int rv = try_unlink(directory, name, flags);

    return rv == NAMES_PASS
               ? PASS(cache, unlinkat, directory, (long)name, flags)
               : rv;
}

EXPORT int rmdir(const char *name)
{
    static void *cache;
    int rv = try_unlink(AT_FDCWD, name, AT_REMOVEDIR);

    return rv == NAMES_PASS ? PASS(cache, rmdir, (long)name) : rv;
}

/* libc's own remove() would not call the functions above. If this library was
 * loaded with dlopen(), their names lead to libc too. */
EXPORT int remove(const char *name)
{
    static void *cache;
    int rv = try_unlink(AT_FDCWD, name, 0);

    rv = rv == NAMES_PASS ? PASS(cache, unlinkat, AT_FDCWD, (long)name, 0) : rv;
    if (rv == 0 || errno != EISDIR) {
        return rv;
    }
    rv = try_unlink(AT_FDCWD, name, AT_REMOVEDIR);
    return rv == NAMES_PASS
               ? PASS(cache, unlinkat, AT_FDCWD, (long)name, AT_REMOVEDIR)
               : rv;
}

EXPORT int rename(const char *from, const char *to)
{
    static void *cache;
    int rv = try_rename(AT_FDCWD, from, AT_FDCWD, to, 0);

    return rv == NAMES_PASS ? PASS(cache, rename, (long)from, (long)to) : rv;
}

EXPORT int renameat(int from_directory, const char *from, int to_directory,
                    const char *to)
{
    static void *cache;
    int rv = try_rename(from_directory, from, to_directory, to, 0);

    return rv == NAMES_PASS ? PASS(cache, renameat, from_directory, (long)from,
                                   to_directory, (long)to)
                            : rv;
}

EXPORT int renameat2(int from_directory, const char *from, int to_directory,
                     const char *to, unsigned flags)
{
    static void *cache;
    int rv = try_rename(from_directory, from, to_directory, to, flags);

    return rv == NAMES_PASS ? PASS(cache, renameat2, from_directory, (long)from,
                                   to_directory, (long)to, flags)
                            : rv;
}

/* A program can give an upload its final name with a hard link. */
EXPORT int link(const char *from, const char *to)
{
    static void *cache;

    guest_unfiltered_note_written(AT_FDCWD, to);
    return PASS(cache, link, (long)from, (long)to);
}

EXPORT int linkat(int from_directory, const char *from, int to_directory,
                  const char *to, int flags)
{
    static void *cache;

    guest_unfiltered_note_written(to_directory, to);
    return PASS(cache, linkat, from_directory, (long)from, to_directory,
                (long)to, flags);
}
