#include "shim/syscall/builtin.h"

#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <link.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>

#include "base/drivers.h"
#include "shim/lookup.h"
#include "shim/syscall/abandoned.h"
#include "shim/syscall/covered.h"
#include "vfs/client/guest_report.h"
#include "vfs/client/guest_settings.h"
#include "vfs/client/guest_vfs.h"
#include "vfs/search/sqlite_search.h"

#ifdef __aarch64__
#define MACHINE EM_AARCH64
#else
#define MACHINE EM_X86_64
#endif

/* A process with more places that call lstat() is not searched any further. */
constexpr unsigned PLACES_MAX = 512;

typedef int entry_fn(sqlite3 *db, char **message,
                     const sqlite3_api_routines *api);

struct builtin {
    struct builtin *next;
    struct module module;
    sqlite3_vfs *vfs;
    guest_open_fn *own_open; /* SQLite's */
    guest_open_fn *open;     /* Step 2 sets it for calls that were waiting. */
    pthread_once_t once;
};

/* The list only grows, and its modules stay loaded. */
static struct builtin *_Atomic builtins;
/* A set of return addresses, and not of modules, because another module can be
 * loaded where one has been unloaded. */
static const void *_Atomic places[PLACES_MAX];
/* It lets one thread at a time arm a VFS. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static _Thread_local struct builtin *adopting;

static guest_open_fn armed_open;

/* ---- step 2 -------------------------------------------------------------- */

/* An earlier VFS of the program may have saved the xOpen of "unix", and would
 * bypass Marmot's VFS. Those of SQLite itself and of its shell do not. */
static bool has_other_vfs(const sqlite3_api_routines *api,
                          const sqlite3_vfs *unix_vfs)
{
    const sqlite3_vfs *v = api->vfs_find(NULL);
    bool has_other = v != unix_vfs;

    for (; !has_other && v != NULL; v = v->pNext) {
        has_other = v != unix_vfs && v->xOpen != unix_vfs[1].xOpen &&
                    strcmp(v->zName, "memdb") != 0 &&
                    strcmp(v->zName, "kvvfs") != 0 &&
                    strcmp(v->zName, "apndvfs") != 0;
    }
    return has_other;
}

/* The instance of the library that serves this SQLite may be a duplicate. */
static guest_replace_fn *load_library(const sqlite3_api_routines *api)
{
    char path[PATH_MAX], *message = NULL;
    void *library = lookup_beside("libmarmot.so", path, sizeof path) == 0
                        ? dlopen(path, RTLD_NOW | RTLD_LOCAL)
                        : NULL;
    entry_fn *entry = (entry_fn *)lookup_in(library, "sqlite3_marmot_init");
    bool is_loaded = entry != NULL &&
                     lookup_in(library, GUEST_REPLACE_SYMBOL) != NULL &&
                     entry(NULL, &message, api) == SQLITE_OK_LOAD_PERMANENTLY;

    api->free(message);
    (void)dlerror(); /* The program must not find our error. */
    return is_loaded ? (guest_replace_fn *)lookup_in(
                           lookup_module(api->vfs_find("marmot")),
                           GUEST_REPLACE_SYMBOL)
                     : NULL;
}

/* Lets SQLite call libc directly, because only tools that copy files need the
 * sizes of pending_size.h. If the program has set its own function, it stays.
 */
static void bypass_interposer(sqlite3_vfs *vfs, const char *name)
{
    void *next = lookup_next(name);

    if (next != NULL && vfs->iVersion >= 3 &&
        lookup_is_own((const void *)vfs->xGetSystemCall(vfs, name))) {
        (void)vfs->xSetSystemCall(vfs, name, (sqlite3_syscall_ptr)next);
    }
}

static enum no_vfs_reason install_vfs(struct builtin *b)
{
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the module is running. */
    const sqlite3_api_routines *api =
        (const sqlite3_api_routines *)sqlite_search_table(&b->module,
                                                          (uintptr_t)b->vfs);
    guest_replace_fn *replace;

    if (api == NULL) {
        return NO_VFS_NO_TABLE;
    }
    /* This also proves that the table and the VFS belong together. */
    if (has_other_vfs(api, b->vfs)) {
        if (driver_abandons_statements((const void *)b->own_open)) {
            abandoned_watch(api);
        }
        return NO_VFS_OTHER_VFS;
    }
    if (!covered_add_sqlite((const void *)b->own_open)) {
        return NO_VFS_NO_LIBRARY;
    }
    replace = load_library(api);
    if (replace == NULL) {
        covered_remove_sqlite((const void *)b->own_open);
        return NO_VFS_NO_LIBRARY;
    }
    replace(b->vfs);
    bypass_interposer(b->vfs, "stat");
    bypass_interposer(b->vfs, "lstat");
    (void)dlerror();
    b->open = b->vfs->xOpen;
    return NO_VFS_NONE;
}

/* Since the arming, the program may have loaded the extension itself. That has
 * replaced the xOpen of the next VFS, which "unix" then shares again. */
static void adopt(void)
{
    struct builtin *b = adopting;
    guest_open_fn *armed = armed_open;
    enum no_vfs_reason reason;

    if (!covered_is_exempt((const void *)b->own_open)) {
        reason = install_vfs(b);
        if (reason == NO_VFS_NONE) {
            return;
        }
        guest_report_no_vfs(reason);
    }
    if (__atomic_compare_exchange_n(&b->vfs->xOpen, &armed, b->vfs[1].xOpen,
                                    false, __ATOMIC_RELEASE,
                                    __ATOMIC_RELAXED)) {
        b->open = b->vfs[1].xOpen;
    }
}

/* `vfs` may be a program's copy of "unix", which has the same pAppData. */
static struct builtin *builtin_of(const sqlite3_vfs *vfs)
{
    struct builtin *b = builtins;

    while (b->next != NULL && b->vfs->pAppData != vfs->pAppData) {
        b = b->next;
    }
    return b;
}

/* The library may open a trial database while it is being loaded. */
static int armed_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *file,
                      int flags, int *out_flags)
{
    struct builtin *b = builtin_of(vfs);

    if (adopting != NULL || name == NULL ||
        (flags & SQLITE_OPEN_MAIN_DB) == 0) {
        return b->own_open(vfs, name, file, flags, out_flags);
    }
    adopting = b;
    pthread_once(&b->once, adopt);
    adopting = NULL;
    return b->open(vfs, name, file, flags, out_flags);
}

/* ---- step 1 -------------------------------------------------------------- */

struct search {
    uintptr_t caller;
    struct module module;
};

static int find_module(struct dl_phdr_info *info, size_t size, void *arg)
{
    struct search *s = arg;

    (void)size;
    s->module = (struct module){.segments = info->dlpi_phdr,
                                .count = info->dlpi_phnum,
                                .machine = MACHINE,
                                .bias = info->dlpi_addr,
                                .interposer = (uintptr_t)library_start,
                                .interposer_end = (uintptr_t)library_end};
    return module_has_code(&s->module, s->caller);
}

/* Another thread may have armed the VFS since the search. */
static void arm(const struct module *m, sqlite3_vfs *vfs)
{
    struct builtin *b = malloc(sizeof *b);

    pthread_mutex_lock(&mutex);
    if (b != NULL && module_has_code(m, (uintptr_t)vfs->xOpen)) {
        *b = (struct builtin){.next = builtins,
                              .module = *m,
                              .vfs = vfs,
                              .own_open = vfs->xOpen,
                              .open = vfs->xOpen,
                              .once = PTHREAD_ONCE_INIT};
        builtins = b;
        __atomic_store_n(&vfs->xOpen, armed_open, __ATOMIC_RELEASE);
        b = NULL;
    }
    pthread_mutex_unlock(&mutex);
    free(b);
}

static bool is_known(const sqlite3_vfs *vfs)
{
    const struct builtin *b = builtins;

    while (b != NULL && b->vfs != vfs) {
        b = b->next;
    }
    return b != NULL;
}

static void search(const void *caller)
{
    struct search s = {.caller = (uintptr_t)caller};
    sqlite3_vfs *vfs;

    if (getauxval(AT_SECURE) != 0 || !guest_settings_finds_sqlite()) {
        guest_report_no_vfs(NO_VFS_TURNED_OFF);
        return;
    }
    if (dl_iterate_phdr(find_module, &s) == 0) {
        return;
    }
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the module is running. */
    vfs = (sqlite3_vfs *)sqlite_search_vfs(&s.module);
    if (vfs != NULL && !is_known(vfs) && lookup_module(caller) != NULL) {
        arm(&s.module, vfs);
    }
}

/* A place is recorded after its search, so that no thread passes too early. */
void builtin_note_lstat(const void *caller)
{
    bool is_searched = false;

    for (unsigned i = 0; i < PLACES_MAX; i++) {
        const void *_Atomic *place =
            &places[((uintptr_t)caller + i) % PLACES_MAX];
        const void *found = *place;

        if (found == NULL && !is_searched) {
            int error = errno;

            search(caller);
            is_searched = true;
            errno = error;
        }
        if ((found == NULL &&
             atomic_compare_exchange_strong(place, &found, caller)) ||
            found == caller) {
            return;
        }
    }
}
