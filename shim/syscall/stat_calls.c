/* The calls of libc that examine a file by its name (pending_size.h).
 *
 * They are defined under other names, because libc's headers may declare them
 * as macros or inline functions. Each libc lacks some of them, and the system
 * call then takes their place. */
#include <fcntl.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/linux_calls.h"
#include "shim/lookup.h"
#include "shim/syscall/builtin.h"
#include "shim/syscall/covered.h"
#include "shim/syscall/pending_size.h"

#define EXPORT __attribute__((visibility("default")))
#define CALLER __builtin_return_address(0)

/* Returns NULL if libc lacks the function. `cache` then points to itself. */
static void *next(const char *name, void **cache)
{
    void *function = __atomic_load_n(cache, __ATOMIC_RELAXED);

    if (function == NULL) {
        function = lookup_next(name);
        function = function != NULL ? function : (void *)cache;
        __atomic_store_n(cache, function, __ATOMIC_RELAXED);
    }
    return function == (void *)cache ? NULL : function;
}

/* This library and an SQLite with our VFS copy no files. */
static bool may_copy(const void *caller)
{
    return !lookup_is_own(caller) && !covered_is_exempt(caller);
}

static bool is_lstat(const char *symbol)
{
    return symbol[0] == 'l' || symbol[2] == 'l';
}

/* `parameters` must include `name` and `st`. */
/* NOLINTBEGIN(bugprone-macro-parentheses): two arguments are lists */
#define DEFINE(function, symbol, parameters, arguments, directory, flags)     \
    EXPORT int function parameters __asm__(symbol);                           \
    int function parameters                                                   \
    {                                                                         \
        static void *cache;                                                   \
        __typeof__(&function) real =                                          \
            (__typeof__(&function))next(symbol, &cache);                      \
        int rv = real != NULL ? real arguments                                \
                              : (int)syscall(SYS_newfstatat, directory, name, \
                                             st, flags);                      \
        if (is_lstat(symbol) && may_copy(CALLER)) {                           \
            builtin_note_lstat(CALLER);                                       \
        }                                                                     \
        if (rv == 0 && may_copy(CALLER)) {                                    \
            pending_size_apply(directory, name, st);                          \
        }                                                                     \
        return rv;                                                            \
    }
/* NOLINTEND(bugprone-macro-parentheses) */

/* Programs built with glibc before 2.33 call `old`, which takes a version. */
#define BY_PATH(function, symbol, old, flags)                                 \
    DEFINE(function, symbol, (const char *name, struct stat *st), (name, st), \
           AT_FDCWD, flags)                                                   \
    DEFINE(function##_old, old,                                               \
           (int version, const char *name, struct stat *st),                  \
           (version, name, st), AT_FDCWD, flags)
#define BY_DIRECTORY(function, symbol, old)                                  \
    DEFINE(function, symbol,                                                 \
           (int at, const char *name, struct stat *st, int flags),           \
           (at, name, st, flags), at, flags)                                 \
    DEFINE(                                                                  \
        function##_old, old,                                                 \
        (int version, int at, const char *name, struct stat *st, int flags), \
        (version, at, name, st, flags), at, flags)

BY_PATH(shim_stat, "stat", "__xstat", 0)
BY_PATH(shim_stat64, "stat64", "__xstat64", 0)
BY_PATH(shim_lstat, "lstat", "__lxstat", AT_SYMLINK_NOFOLLOW)
BY_PATH(shim_lstat64, "lstat64", "__lxstat64", AT_SYMLINK_NOFOLLOW)
BY_DIRECTORY(shim_fstatat, "fstatat", "__fxstatat")
BY_DIRECTORY(shim_fstatat64, "fstatat64", "__fxstatat64")

EXPORT int shim_statx(int directory, const char *name, int flags, unsigned mask,
                      struct linux_statx *out) __asm__("statx");

int shim_statx(int directory, const char *name, int flags, unsigned mask,
               struct linux_statx *out)
{
    static void *cache;
    __typeof__(&shim_statx) real =
        (__typeof__(&shim_statx))next("statx", &cache);
    int rv =
        (real != NULL ? real : linux_statx)(directory, name, flags, mask, out);

    if (rv == 0 && may_copy(CALLER)) {
        struct stat st = {
            .st_dev = makedev(out->stx_dev_major, out->stx_dev_minor),
            .st_ino = out->stx_ino,
            .st_mode = out->stx_mode,
            .st_size = (off_t)out->stx_size,
            .st_mtim = {out->stx_mtime_sec, out->stx_mtime_nsec}};

        pending_size_apply(directory, name, &st);
        out->stx_size = (uint64_t)st.st_size;
        out->stx_mtime_sec = st.st_mtim.tv_sec;
        out->stx_mtime_nsec = (uint32_t)st.st_mtim.tv_nsec;
    }
    return rv;
}
