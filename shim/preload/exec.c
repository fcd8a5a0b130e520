/* The calls of libc that start a program.
 *
 * They pass unchanged, except in two cases:
 *
 * 1. In a connected application, the library adds itself and its variables to
 * an environment from which they were removed, so that every process can write.
 * 2. If `marmot run` has no system call filter (shim/run/unfiltered.h), the
 *    library does the same. It also refuses to start a program that only the
 *    filter could replicate.
 *
 * The caller may be a child of vfork(), so only system() and popen() allocate
 * memory. */
#include <dlfcn.h>
#include <errno.h>
#include <spawn.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/connected_paths.h"
#include "base/interception.h"
#include "base/program_file.h"
#include "shim/lookup.h"
#include "shim/null_name.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_report.h"
#include "vfs/client/guest_singleton.h"
#include "vfs/client/guest_unfiltered.h"

#define EXPORT __attribute__((visibility("default")))
#define LIBRARY "libmarmot-preload.so"
#define PRELOAD "LD_PRELOAD="
#define PATHS CONNECTED_PATHS_VARIABLE "="

enum function {
    SYSTEM,
    POPEN,
    EXECVE,
    EXECVPE,
    FEXECVE,
    SPAWN,
    SPAWNP,
    FUNCTIONS
};

/* The arguments of an exec or spawn function, except the environment. */
struct launch {
    enum function function;
    const char *file;
    char *const *argv;
    int fd;
    pid_t *pid;
    const posix_spawn_file_actions_t *actions;
    const posix_spawnattr_t *attributes;
};

static const char *const kept_names[] = {
    UNFILTERED_VARIABLE "=", SINGLETON_VARIABLE "=",
    SHOW_LOCAL_VARIABLE "=", PATHS,
    "MARMOT_REQUIRE=",       "MARMOT_BEGIN=",
    "MARMOT_READ=",          "MARMOT_LOCK_WAIT=",
    "MARMOT_AFTER_FAILURE=", "MARMOT_LOG="};
#define KEPT (sizeof kept_names / sizeof *kept_names)

/* These are copies, because a server may overwrite its environment. */
static char *kept[KEPT];
static char *own_entry; /* This library's part of LD_PRELOAD, or NULL. */
/* The file that the loader has chosen, or NULL outside a connected application.
 */
static const char *own_file;

/* ---- libc's functions ---------------------------------------------------- */

static void *next(enum function function)
{
    static const char *const names[FUNCTIONS] = {
        "system",  "popen",       "execve",      "execvpe",
        "fexecve", "posix_spawn", "posix_spawnp"};
    static void *cache[FUNCTIONS];
    void *found = __atomic_load_n(&cache[function], __ATOMIC_RELAXED);

    if (found != NULL) {
        return found;
    }
    found = lookup_next(names[function]);
#if defined(__GLIBC__) && defined(__x86_64__)
    /* Before glibc 2.36, dlsym() finds an obsolete version of posix_spawn. */
    if (function >= SPAWN &&
        found == dlvsym(RTLD_NEXT, names[function], "GLIBC_2.2.5")) {
        void *current = dlvsym(RTLD_NEXT, names[function], "GLIBC_2.15");

        found = current != NULL ? current : found;
    }
#endif
    __atomic_store_n(&cache[function], found, __ATOMIC_RELAXED);
    return found;
}

static int pass(const struct launch *l, char *const envp[])
{
    void *function = next(l->function);

    if (l->function >= SPAWN) {
        return ((__typeof__(&posix_spawn))function)(
            l->pid, l->file, l->actions, l->attributes, l->argv, envp);
    }
    return l->function == FEXECVE
               ? ((__typeof__(&fexecve))function)(l->fd, l->argv, envp)
               : ((__typeof__(&execve))function)(l->file, l->argv, envp);
}

/* ---- the environment ----------------------------------------------------- */

/* `name` ends with "=". Returns the whole entry, or NULL. */
static const char *find_variable(char *const envp[], const char *name)
{
    for (; envp != NULL && *envp != NULL; envp++) {
        if (strncmp(*envp, name, strlen(name)) == 0) {
            return *envp;
        }
    }
    return NULL;
}

static void keep_variables(void)
{
    const char *preload = getenv("LD_PRELOAD");
    const char *own = preload != NULL ? strstr(preload, LIBRARY) : NULL;

    if (own == NULL) {
        return;
    }
    while (own > preload && strchr(": ", own[-1]) == NULL) {
        own--;
    }
    own_entry = strndup(own, strcspn(own, ": "));
    for (size_t i = 0; i < KEPT; i++) {
        const char *entry = find_variable(environ, kept_names[i]);

        kept[i] = entry != NULL ? strdup(entry) : NULL;
    }
}

/* A child of fork() may be unable to look a function up. */
__attribute__((constructor)) static void prepare(void)
{
    const char *paths = secure_getenv(CONNECTED_PATHS_VARIABLE);
    Dl_info own;

    for (int i = 0; i < FUNCTIONS; i++) {
        (void)next((enum function)i);
    }
    if (paths != NULL && paths[0] != '\0' && dladdr((void *)kept, &own) != 0) {
        own_file = own.dli_fname;
    }
    if (own_file != NULL || secure_getenv(UNFILTERED_VARIABLE) != NULL) {
        keep_variables();
    }
}

static const char *preload_of(char *const envp[])
{
    const char *entry = find_variable(envp, PRELOAD);

    return entry != NULL ? entry + strlen(PRELOAD) : "";
}

/* After a chroot, the loader would complain about a missing library. */
static bool needs_restoring(char *const envp[])
{
    bool lacks_library;

    if (own_entry == NULL) {
        return false;
    }
    lacks_library = strstr(preload_of(envp), LIBRARY) == NULL;
    return (lacks_library && guest_unfiltered() != NULL) ||
           (own_file != NULL &&
            (lacks_library || find_variable(envp, PATHS) == NULL) &&
            access(own_file, R_OK) == 0);
}

/* Writes the entry for LD_PRELOAD, whose former value is `others`. */
static void format_preload(char *out, size_t size, const char *others)
{
    const char *own = strstr(others, LIBRARY) == NULL ? own_entry : "";

    snprintf(out, size, PRELOAD "%s%s%s", own,
             own[0] != '\0' && others[0] != '\0' ? ":" : "", others);
}

static int pass_with_library(const struct launch *l, char *const envp[])
{
    const char *others = preload_of(envp);
    size_t size = sizeof PRELOAD + strlen(own_entry) + strlen(others) + 1;
    size_t count = 0, used = 1;
    char **all;

    while (envp != NULL && envp[count] != NULL) {
        count++;
    }
    all = (char **)__builtin_alloca((count + KEPT + 2) * sizeof *all);
    all[0] = __builtin_alloca(size);
    format_preload(all[0], size, others);
    for (size_t i = 0; i < count; i++) {
        if (strncmp(envp[i], PRELOAD, strlen(PRELOAD)) != 0) {
            all[used++] = envp[i];
        }
    }
    for (size_t i = 0; i < KEPT; i++) {
        if (kept[i] != NULL && find_variable(envp, kept_names[i]) == NULL) {
            all[used++] = kept[i];
        }
    }
    all[used] = NULL;
    return pass(l, all);
}

static void print_export(FILE *out, const char *entry)
{
    fputs("export '", out);
    for (; *entry != '\0'; entry++) {
        fprintf(out, *entry == '\'' ? "'\\'%c" : "%c", *entry);
    }
    fputs("'; ", out);
}

/* system() and popen() do not start their shell through the functions here, so
 * the command has to set the variables. Returns it for free(), or NULL if it
 * can stay as it is. */
static char *with_exports(const char *command)
{
    char preload[2 * PATH_MAX], *text = NULL;
    size_t size;
    bool failed;
    FILE *out = command != NULL && needs_restoring(environ)
                    ? open_memstream(&text, &size)
                    : NULL;

    if (out == NULL) {
        return NULL;
    }
    format_preload(preload, sizeof preload, preload_of(environ));
    print_export(out, preload);
    for (size_t i = 0; i < KEPT; i++) {
        if (kept[i] != NULL && find_variable(environ, kept_names[i]) == NULL) {
            print_export(out, kept[i]);
        }
    }
    fputs(command, out);
    failed = ferror(out) != 0;
    if (fclose(out) != 0 || failed) {
        free(text);
        return NULL;
    }
    return text;
}

/* ---- the decision -------------------------------------------------------- */

/* Reports the refusal if it returns true. */
__attribute__((noinline)) static bool refuses(const struct launch *l)
{
    char path[PATH_MAX], text[GUEST_LOG_BYTES];
    const char *why;

    if (l->function == FEXECVE) {
        snprintf(path, sizeof path, "/proc/self/fd/%d", l->fd);
    } else if (l->function == EXECVE || l->function == SPAWN) {
        snprintf(path, sizeof path, "%s", l->file);
    } else if (!program_file_find(l->file, path)) {
        return false;
    }
    why = program_file_needs_filter(path, own_entry);
    if (why == NULL) {
        if (program_file_hides_children(path)) {
            snprintf(text, sizeof text, PROGRAM_FILE_WARNING, path);
            (void)guest_unfiltered_send(text);
        }
        return false;
    }
    snprintf(text, sizeof text, "cannot run %.500s: the program %s. %s", path,
             why, interception_remedy());
    (void)guest_unfiltered_send(text);
    guest_report_trace(TRACE_REFUSED, TRACE_NO_METHOD, path, text);
    return true;
}

static int launch(const struct launch *l, char *const envp[])
{
    /* Marmot's commands start themselves again to get rid of the library. */
    if (own_entry == NULL || name_is_null(l->file) ||
        strcmp(l->file, "/proc/self/exe") == 0) {
        return pass(l, envp);
    }
    if (guest_unfiltered() != NULL && refuses(l)) {
        errno = EPERM;
        return l->function >= SPAWN ? EPERM : -1;
    }
    return needs_restoring(envp) ? pass_with_library(l, envp) : pass(l, envp);
}

/* ---- the exported functions ---------------------------------------------- */

const char *marmot_preload_unfiltered(void)
{
    return guest_unfiltered();
}

static int execute(enum function function, const char *file, char *const argv[],
                   char *const envp[])
{
    return launch(
        &(struct launch){.function = function, .file = file, .argv = argv},
        envp);
}

EXPORT int execve(const char *path, char *const argv[], char *const envp[])
{
    return execute(EXECVE, path, argv, envp);
}

EXPORT int execv(const char *path, char *const argv[])
{
    return execute(EXECVE, path, argv, environ);
}

EXPORT int execvpe(const char *file, char *const argv[], char *const envp[])
{
    return execute(EXECVPE, file, argv, envp);
}

EXPORT int execvp(const char *file, char *const argv[])
{
    return execute(EXECVPE, file, argv, environ);
}

EXPORT int fexecve(int fd, char *const argv[], char *const envp[])
{
    return launch(&(struct launch){FEXECVE, "", argv, .fd = fd}, envp);
}

/* If `has_environment` is set, the environment follows the list's NULL. */
static int execute_list(enum function function, const char *file,
                        const char *first, va_list rest, bool has_environment)
{
    size_t count = 1;
    va_list counted;
    char **argv;

    va_copy(counted, rest);
    for (const char *at = first; at != NULL; at = va_arg(counted, char *)) {
        count++;
    }
    va_end(counted);
    argv = (char **)__builtin_alloca(count * sizeof *argv);
    argv[0] = (char *)(uintptr_t)first;
    for (size_t i = 1; i < count; i++) {
        argv[i] = va_arg(rest, char *);
    }
    return execute(function, file, argv,
                   has_environment ? va_arg(rest, char **) : environ);
}

EXPORT int execl(const char *path, const char *first, ...)
{
    va_list rest;
    int rv;

    va_start(rest, first);
    rv = execute_list(EXECVE, path, first, rest, false);
    va_end(rest);
    return rv;
}

EXPORT int execle(const char *path, const char *first, ...)
{
    va_list rest;
    int rv;

    va_start(rest, first);
    rv = execute_list(EXECVE, path, first, rest, true);
    va_end(rest);
    return rv;
}

EXPORT int execlp(const char *file, const char *first, ...)
{
    va_list rest;
    int rv;

    va_start(rest, first);
    rv = execute_list(EXECVPE, file, first, rest, false);
    va_end(rest);
    return rv;
}

EXPORT int posix_spawn(pid_t *pid, const char *path,
                       const posix_spawn_file_actions_t *actions,
                       const posix_spawnattr_t *attributes, char *const argv[],
                       char *const envp[])
{
    return launch(
        &(struct launch){SPAWN, path, argv, -1, pid, actions, attributes},
        envp);
}

EXPORT int posix_spawnp(pid_t *pid, const char *file,
                        const posix_spawn_file_actions_t *actions,
                        const posix_spawnattr_t *attributes, char *const argv[],
                        char *const envp[])
{
    return launch(
        &(struct launch){SPAWNP, file, argv, -1, pid, actions, attributes},
        envp);
}

EXPORT int system(const char *command)
{
    char *longer = with_exports(command);
    int status =
        ((__typeof__(&system))next(SYSTEM))(longer != NULL ? longer : command);

    free(longer);
    return status;
}

EXPORT FILE *popen(const char *command, const char *mode)
{
    char *longer = with_exports(command);
    FILE *stream = ((__typeof__(&popen))next(POPEN))(
        longer != NULL ? longer : command, mode);

    free(longer);
    return stream;
}
