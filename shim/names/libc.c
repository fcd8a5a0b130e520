/* LD_PRELOAD: replaces libc's functions that rename and delete files. */
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <unistd.h>

#include "base/linux_calls.h"
#include "shim/lookup.h"
#include "shim/names/names.h"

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

#define NEXT(cache, name) ((__typeof__(name) *)next(&(cache), #name))

/* Under `marmot run`, a signal can interrupt a call before the supervisor has
 * received it. Programs do not expect EINTR from these functions. */
#define RESTARTED(call) ((int)TEMP_FAILURE_RETRY(call))

/* libc declares the names as never NULL, but the kernel answers EFAULT. */
static bool is_null(const char *name)
{
    const char *volatile given = name;

    return given == NULL;
}

/* These two return 0, -1 with errno, or NAMES_PASS with errno unchanged. */

static int try_unlink(int directory, const char *name, int flags)
{
    int before = errno;
    int rv = is_null(name) ? NAMES_PASS : names_unlink(directory, name, flags);

    errno = rv < 0 ? -rv : before;
    return rv < 0 ? -1 : rv;
}

static int try_rename(int from_directory, const char *from, int to_directory,
                      const char *to, unsigned flags)
{
    int before = errno;
    int rv = is_null(from) || is_null(to)
                 ? NAMES_PASS
                 : names_rename(from_directory, from, to_directory, to, flags);

    errno = rv < 0 ? -rv : before;
    return rv < 0 ? -1 : rv;
}

EXPORT int unlink(const char *name)
{
    static void *cache;
    int rv = try_unlink(AT_FDCWD, name, 0);

    return rv == NAMES_PASS ? RESTARTED(NEXT(cache, unlink)(name)) : rv;
}

EXPORT int unlinkat(int directory, const char *name, int flags)
{
    static void *cache;
    int rv = try_unlink(directory, name, flags);

    return rv == NAMES_PASS
               ? RESTARTED(NEXT(cache, unlinkat)(directory, name, flags))
               : rv;
}

EXPORT int rmdir(const char *name)
{
    static void *cache;
    int rv = try_unlink(AT_FDCWD, name, AT_REMOVEDIR);

    return rv == NAMES_PASS ? RESTARTED(NEXT(cache, rmdir)(name)) : rv;
}

/* libc's own remove() would not call the two functions above. */
EXPORT int remove(const char *name)
{
    int rv = unlink(name);

    return rv != 0 && errno == EISDIR ? rmdir(name) : rv;
}

EXPORT int rename(const char *from, const char *to)
{
    static void *cache;
    int rv = try_rename(AT_FDCWD, from, AT_FDCWD, to, 0);

    return rv == NAMES_PASS ? RESTARTED(NEXT(cache, rename)(from, to)) : rv;
}

EXPORT int renameat(int from_directory, const char *from, int to_directory,
                    const char *to)
{
    static void *cache;
    int rv = try_rename(from_directory, from, to_directory, to, 0);

    return rv == NAMES_PASS ? RESTARTED(NEXT(cache, renameat)(
                                  from_directory, from, to_directory, to))
                            : rv;
}

EXPORT int renameat2(int from_directory, const char *from, int to_directory,
                     const char *to, unsigned flags)
{
    static void *cache;
    int rv = try_rename(from_directory, from, to_directory, to, flags);

    return rv == NAMES_PASS
               ? RESTARTED(NEXT(cache, renameat2)(from_directory, from,
                                                  to_directory, to, flags))
               : rv;
}
