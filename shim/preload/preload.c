/* LD_PRELOAD: gives programs that know nothing of Marmot its VFS.
 *
 * Stands in front of sqlite3_open and its like, and has the VFS in place before
 * the real one is called (copies.h). Databases that are not managed go through
 * it unchanged. A program that never opens a database never gets that far, and
 * SQLite is forced on nobody.
 *
 * Two kinds of programs bypass a preloaded symbol. A program that calls dlsym
 * on a library (ctypes, JNA, .NET) gets a wrapper for that copy of SQLite. A
 * module that is loaded with RTLD_DEEPBIND, as PHP's are, binds to its own
 * dependencies, so dlopen registers the VFS and redirects the module's imports.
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
#include "shim/preload/columns.h"
#include "shim/preload/copies.h"
#include "shim/preload/imports.h"
#include "shim/preload/statements.h"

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

/* ---- wrappers ------------------------------------------------------------ */

#define COLUMN_NAME(type, name, arg) , "sqlite3_column_" #name
#define ROW_NAME(name, arg) , "sqlite3_" #name
#define CHANGES_NAME(type, name, arg) ROW_NAME(name, )

/* The functions before FIRST_WITH_RESULTS open a database. */
static const char *const wrapped_names[] = {
    "sqlite3_open",
    "sqlite3_open16",
    "sqlite3_open_v2",
    "sqlite3_step",
    "sqlite3_exec",
    "sqlite3_get_table",
    "sqlite3_blob_open",
    "sqlite3_serialize" COLUMN_FUNCTIONS(COLUMN_NAME, )
        ROW_FUNCTIONS(ROW_NAME, ) CHANGES_FUNCTIONS(CHANGES_NAME, )};

enum {
    FIRST_WITH_RESULTS = 3,
    WRAPPED_NAMES = sizeof wrapped_names / sizeof wrapped_names[0],
    WRAPPED_COPIES = 4
};

/* An element is NULL until it is set, once and atomically. */
static struct copy *wrapped[WRAPPED_COPIES];

/* A call through a pointer does not identify the copy, so each copy has its own
 * functions. */
#define DEFINE_COLUMN(type, name, n)                                    \
    static type column_##name##_##n(struct sqlite3_stmt *statement,     \
                                    int column)                         \
    {                                                                   \
        return columns_column_##name(copy_calls(wrapped[n]), statement, \
                                     column);                           \
    }
#define DEFINE_ROW(name, n)                                       \
    static int name##_##n(struct sqlite3_stmt *statement)         \
    {                                                             \
        return columns_##name(copy_calls(wrapped[n]), statement); \
    }
#define DEFINE_CHANGES(type, name, n)                      \
    static type name##_##n(struct sqlite3 *db)             \
    {                                                      \
        return columns_##name(copy_calls(wrapped[n]), db); \
    }
#define DEFINE_WRAPPERS(n)                                                    \
    CHANGES_FUNCTIONS(DEFINE_CHANGES, n)                                      \
    COLUMN_FUNCTIONS(DEFINE_COLUMN, n)                                        \
    ROW_FUNCTIONS(DEFINE_ROW, n)                                              \
    static int open_##n(const char *name, struct sqlite3 **db)                \
    {                                                                         \
        return copy_open(wrapped[n], name, db);                               \
    }                                                                         \
    static int open16_##n(const void *name, struct sqlite3 **db)              \
    {                                                                         \
        return copy_open16(wrapped[n], name, db);                             \
    }                                                                         \
    static int open_v2_##n(const char *name, struct sqlite3 **db, int flags,  \
                           const char *vfs)                                   \
    {                                                                         \
        return copy_open_v2(wrapped[n], name, db, flags, vfs);                \
    }                                                                         \
    static int step_##n(struct sqlite3_stmt *statement)                       \
    {                                                                         \
        return statements_step(copy_calls(wrapped[n]), statement);            \
    }                                                                         \
    static int exec_##n(struct sqlite3 *db, const char *sql, row_fn *row,     \
                        void *arg, char **message)                            \
    {                                                                         \
        return statements_exec(copy_calls(wrapped[n]), db, sql, row, arg,     \
                               message);                                      \
    }                                                                         \
    static int get_table_##n(struct sqlite3 *db, const char *sql,             \
                             char ***table, int *rows, int *columns,          \
                             char **message)                                  \
    {                                                                         \
        return statements_get_table(                                          \
            copy_calls(wrapped[n]), db, sql,                                  \
            (struct table_result){table, rows, columns}, message);            \
    }                                                                         \
    static int blob_open_##n(struct sqlite3 *db, const char *schema,          \
                             const char *table, const char *column,           \
                             long long row, int writable,                     \
                             struct sqlite3_blob **blob)                      \
    {                                                                         \
        return statements_blob_open(                                          \
            copy_calls(wrapped[n]), db,                                       \
            (struct blob_address){schema, table, column, row}, writable,      \
            blob);                                                            \
    }                                                                         \
    static unsigned char *serialize_##n(struct sqlite3 *db,                   \
                                        const char *schema, long long *size,  \
                                        unsigned flags)                       \
    {                                                                         \
        return statements_serialize(copy_calls(wrapped[n]), db, schema, size, \
                                    flags);                                   \
    }
#define COLUMN_WRAPPER(type, name, n) , (void *)column_##name##_##n
#define ROW_WRAPPER(name, n) , (void *)name##_##n
#define CHANGES_WRAPPER(type, name, n) ROW_WRAPPER(name, n)
#define WRAPPERS(n)                                                \
    (void *)open_##n, (void *)open16_##n, (void *)open_v2_##n,     \
        (void *)step_##n, (void *)exec_##n, (void *)get_table_##n, \
        (void *)blob_open_##n,                                     \
        (void *)serialize_##n COLUMN_FUNCTIONS(COLUMN_WRAPPER, n)  \
            ROW_FUNCTIONS(ROW_WRAPPER, n)                          \
                CHANGES_FUNCTIONS(CHANGES_WRAPPER, n)

DEFINE_WRAPPERS(0)
DEFINE_WRAPPERS(1)
DEFINE_WRAPPERS(2)
DEFINE_WRAPPERS(3)

static void *const wrappers[][WRAPPED_NAMES] = {{WRAPPERS(0)},
                                                {WRAPPERS(1)},
                                                {WRAPPERS(2)},
                                                {WRAPPERS(3)}};
_Static_assert(sizeof wrappers / sizeof wrappers[0] == WRAPPED_COPIES,
               "one set for each copy");

/* Returns NULL if all sets are taken. The program then calls that copy
 * directly, and it is replicated like a compiled-in SQLite. */
static void *const *wrappers_of(struct copy *copy)
{
    for (int i = 0; copy != NULL && i < WRAPPED_COPIES; i++) {
        struct copy *there = NULL;

        if (__atomic_compare_exchange_n(&wrapped[i], &there, copy, false,
                                        __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST) ||
            there == copy) {
            return wrappers[i];
        }
    }
    return NULL;
}

/* Returns -1 if the function has no wrapper. */
static int wrapper_index(const char *name)
{
    for (int i = 0; i < WRAPPED_NAMES; i++) {
        if (strcmp(name, wrapped_names[i]) == 0) {
            return i;
        }
    }
    return -1;
}

/* ---- dlsym --------------------------------------------------------------- */

/* Calls no function of libc: see lookup_dlsym. */
static bool starts_with(const char *name, const char *prefix)
{
    size_t i = 0;

    while (prefix[i] != '\0' && name[i] == prefix[i]) {
        i++;
    }
    return prefix[i] == '\0';
}

/* A library that dlmopen has loaded into another namespace has its own libc,
 * and dlopen cannot find it. Inlining `id` could prevent the jump in dlsym. */
__attribute__((noinline)) static bool is_in_other_namespace(void *handle)
{
    Lmid_t id;

    return dlinfo(handle, RTLD_DI_LMID, &id) == 0 && id != LM_ID_BASE;
}

static void *replace(void *function, const char *name)
{
    int index = wrapper_index(name);
    void *const *set;
    void *own;

    if (function == NULL) {
        return NULL;
    }
    if (copy_is_shadowed(function, name)) {
        (void)copy_of(function);
    }
    own = begin_replacement(name);
    set = index >= 0 || own != NULL ? wrappers_of(copy_of(function)) : NULL;
    (void)dlerror(); /* The program's own lookup has succeeded. */
    if (set == NULL) {
        return function;
    }
    return index >= 0 ? set[index] : own;
}

/* libc's dlsym looks at its return address to know what RTLD_NEXT means, so it
 * has to be left by a jump, which compilers make of a call in this place. Only
 * for a search in a certain library may something follow. */
EXPORT void *dlsym(void *restrict handle, const char *restrict name)
{
    lookup_fn *next = lookup_dlsym();

    if (!starts_with(name, "sqlite3_") || handle == RTLD_NEXT ||
        handle == RTLD_DEFAULT || is_in_other_namespace(handle)) {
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

static bool returns_results(const char *name)
{
    return wrapper_index(name) >= FIRST_WITH_RESULTS;
}

static void *import_replacement(const char *name)
{
    return returns_results(name) ? lookup_in(lookup_module(&dlopen_once), name)
                                 : begin_replacement(name);
}

/* A program calls SQLite itself through dlsym, so the VFS can wait for the
 * first open. Registering it now would make sqlite3_config fail. */
static bool opens_through_wrappers(const char *path, struct copy *copy)
{
    return starts_with(strrchr(path, '/'), "/libsqlite3.so") &&
           wrappers_of(copy) != NULL;
}

static bool configures(const char *name)
{
    return strcmp(name, "sqlite3_config") == 0;
}

static bool opens(const char *name)
{
    return wrapper_index(name) >= 0 && !returns_results(name);
}

/* These are the wrappers for the module that this thread is loading. */
static _Thread_local void *const *module_wrappers;

static void *open_replacement(const char *name)
{
    return opens(name) ? module_wrappers[wrapper_index(name)] : NULL;
}

/* Returns true if the VFS now waits for the module's first open. Only a module
 * that configures SQLite needs that. The others get the VFS at once, before
 * their process can fork workers or change its root directory. */
static bool defer_vfs(void *handle, struct copy *copy)
{
    if (imports_lack(handle, configures) || imports_lack(handle, opens) ||
        imports_remain(handle, opens)) {
        return false;
    }
    module_wrappers = wrappers_of(copy);
    return module_wrappers != NULL &&
           imports_redirect(handle, open_replacement);
}

/* Returns false if some calls for results still reach SQLite directly. */
static bool redirect_results(void *handle, struct copy *copy)
{
    if (imports_redirect(handle, import_replacement) &&
        !imports_remain(handle, returns_results)) {
        return true;
    }
    copy_prepare(copy);
    copy_bypassed(copy);
    return false;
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
    if (copy == NULL || opens_through_wrappers(name, copy)) {
        return handle;
    }
    if (redirect_results(handle, copy) && !defer_vfs(handle, copy)) {
        copy_prepare(copy);
    }
    return handle;
}

/* For a program that has loaded this library with dlopen(), as the Python
 * module does. The loaded driver at `path`, or the program if that is NULL,
 * gets the VFS and group commit as under LD_PRELOAD. Nothing happens if the
 * driver contains its SQLite, or if such a library is preloaded. */
EXPORT void marmot_preload_adopt(const char *path);

void marmot_preload_adopt(const char *path)
{
    void *driver = dlopen(path, RTLD_NOLOAD | RTLD_LAZY);
    void *open = lookup_in(driver, "sqlite3_open");
    struct copy *copy;

    if (open == NULL || imports_lack(driver, returns_results) ||
        lookup_in(dlopen(NULL, RTLD_LAZY), "marmot_preload_covers") != NULL) {
        return;
    }
    copy = copy_of(open);
    if (copy != NULL) {
        copy_prepare(copy);
        (void)redirect_results(driver, copy);
    }
}
#endif
