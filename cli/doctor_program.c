/* Which file a command runs, and what that file and its libraries say. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/interception.h"
#include "base/program_file.h"
#include "cli/doctor.h"
#include "cli/library.h"

#define SCRIPTS_MAX 4u /* one run by another, as in the kernel */
#define LINE_BYTES 512
#define LIST_BYTES 65536

/* ---- finding it ---------------------------------------------------------- */

/* "#!" and its words; `env NAME` counts as NAME. False: it is no script. */
static bool read_interpreter(const char *path, char name[LINE_BYTES])
{
    char line[LINE_BYTES], *rest = line + 2, *word;
    FILE *f = fopen(path, "re");
    bool good;

    name[0] = '\0';
    if (f == NULL) {
        return false;
    }
    good =
        fgets(line, sizeof line, f) != NULL && line[0] == '#' && line[1] == '!';
    fclose(f);
    while (good && (word = strsep(&rest, " \t\n")) != NULL) {
        size_t len = strlen(name);
        bool env = len >= 3 && strcmp(name + len - 3, "env") == 0;
        if (*word == '\0' || (env && (*word == '-' || strchr(word, '=')))) {
            continue;
        }
        if (name[0] != '\0' && !env) {
            break;
        }
        snprintf(name, LINE_BYTES, "%s", word);
    }
    return good && name[0] != '\0';
}

/* ROOT/shims/NAME of pyenv, rbenv and their like is a script that looks for the
 * program; ask as it does. */
static bool behind_shim(const char *path, char out[PATH_MAX])
{
    static const char *const tools[] = {"pyenv", "rbenv", "nodenv", "plenv"};
    const char *name = strrchr(path, '/');
    char tool[PATH_MAX], which[] = "which", own[LINE_BYTES];
    char *argv[] = {tool, which, own, NULL};
    const char *shims = strstr(path, "/shims/");

    if (shims == NULL || shims + strlen("/shims") != name) {
        return false;
    }
    snprintf(own, sizeof own, "%s", name + 1);
    for (size_t i = 0; i < sizeof tools / sizeof tools[0]; i++) {
        snprintf(tool, sizeof tool, "%.*s/libexec/%s", (int)(shims - path),
                 path, tools[i]);
        if (access(tool, X_OK) == 0 && doctor_run(argv, out, PATH_MAX) == 0) {
            out[strcspn(out, "\n")] = '\0';
            return strchr(out, '/') != NULL && access(out, X_OK) == 0;
        }
    }
    return false;
}

static bool not_found(struct doctor *d, const char *command)
{
    doctor_say(d, FINDING_NOT, command, "give its path",
               strchr(command, '/') != NULL ? "there is no such program"
                                            : "is not in PATH");
    return false;
}

bool doctor_find(struct doctor *d, const char *command)
{
    char name[LINE_BYTES], found[PATH_MAX];

    if (!program_file_find(command, d->program)) {
        return not_found(d, command);
    }
    if (behind_shim(d->program, found)) {
        doctor_say(d, FINDING_NOTE, d->program, NULL, "stands for %s", found);
        snprintf(d->program, sizeof d->program, "%s", found);
    }
    for (unsigned i = 0; read_interpreter(d->program, name); i++) {
        if (i == 0) {
            snprintf(d->script, sizeof d->script, "%s", d->program);
        }
        if (i == SCRIPTS_MAX || !program_file_find(name, d->program)) {
            return not_found(d, name);
        }
        doctor_say(d, FINDING_NOTE, d->script, NULL, "a script, run by %s",
                   d->program);
    }
    if (d->script[0] == '\0' && d->call->argc > 1 &&
        access(d->call->argv[1], R_OK) == 0) {
        snprintf(d->script, sizeof d->script, "%s", d->call->argv[1]);
    }
    return true;
}

/* ---- what the loader does with it ---------------------------------------- */

/* Does the kernel start it with rights that its user does not have? Then the
 * loader ignores LD_PRELOAD. */
static bool has_rights(struct doctor *d)
{
    struct stat st;
    const char *what = NULL;

    if (stat(d->program, &st) != 0) {
        return false;
    }
    if ((st.st_mode & S_ISUID) != 0 && st.st_uid != getuid()) {
        what = "set-user-id";
    } else if ((st.st_mode & S_ISGID) != 0 && st.st_gid != getgid()) {
        what = "set-group-id";
    } else if (getuid() != 0 &&
               getxattr(d->program, "security.capability", NULL, 0) > 0) {
        what = "started with capabilities";
    }
    if (what != NULL) {
        doctor_say(d, FINDING_NOT, d->program,
                   "run a copy without these privileges, or let it load "
                   "libmarmot.so as an extension",
                   "is %s: the loader ignores LD_PRELOAD", what);
    }
    return what != NULL;
}

static bool is_trusted_loader(const char *path)
{
    return strncmp(path, "/lib", 4) == 0 || strncmp(path, "/usr/lib", 8) == 0;
}

void doctor_cipher(struct doctor *d, enum finding finding, const char *path)
{
    doctor_say(d, finding, path,
               "create encrypted databases with PRAGMA "
               "cipher_plaintext_header_size=32",
               "contains SQLCipher: a database with an encrypted header is not "
               "replicated, and writes to it are refused");
}

static bool lacks_glibc(const struct elf_look *e)
{
    return e->interp[0] == '\0' || strstr(e->interp, "ld-musl") != NULL;
}

bool doctor_lacks_glibc(const struct call *c)
{
    struct doctor d = {.call = c, .findings = json_array()};
    struct elf_look e;
    bool lacks = doctor_find(&d, c->argv[0]) && elf_look(d.program, &e) == 0 &&
                 e.elf && lacks_glibc(&e);

    json_decref(d.findings);
    return lacks;
}

/* Returns true after it has reported that this kernel cannot serve the file. */
static bool lacks_kernel(struct doctor *d, const char *path, const char *why)
{
    if (why == NULL || interception_probe() == INTERCEPTION_AVAILABLE) {
        return false;
    }
    d->needs_run = true;
    if (interception_probe() == INTERCEPTION_MISSING) {
        d->unsupported = true;
        doctor_say(d, FINDING_NOT, path, interception_remedy(),
                   "%s, and this host cannot intercept its system calls", why);
    } else {
        doctor_say(d, FINDING_UNKNOWN, path,
                   "allow the system call seccomp, as with "
                   "SystemCallFilter=seccomp in a systemd unit",
                   "%s, and the kernel could not be asked whether it can "
                   "intercept its system calls",
                   why);
    }
    return true;
}

const char *doctor_filter_reason(const char *path)
{
    char entry[LIBRARY_ENTRY_BYTES];

    return program_file_needs_filter(
        path, library_preload_entry(entry, sizeof entry) ? entry : "");
}

static bool can_be_preloaded(struct doctor *d, const struct elf_look *e)
{
    if (!e->elf) {
        doctor_say(d, FINDING_UNKNOWN, d->program, NULL,
                   "is neither a program for this system nor a script with "
                   "#!");
    } else if (!e->native) {
        doctor_say(d, FINDING_NOT, d->program,
                   "use a build for the processor of this host, 64 bits",
                   "has %u bits, or is for another processor: the library is "
                   "not loaded into it",
                   e->bits);
    } else if (lacks_glibc(e)) {
        d->needs_run = true;
        doctor_say(d, e->holds ? FINDING_WORKS : FINDING_UNKNOWN, d->program,
                   NULL, "%s: marmot run %s%s",
                   e->interp[0] == '\0' ? "is static"
                                        : "is made for another C library, musl",
                   interception_probe() != INTERCEPTION_MISSING
                       ? "answers its system calls"
                       : "starts it without a system call filter",
                   e->holds ? ", and SQLite is compiled in"
                   : e->interp[0] == '\0'
                       ? "; no SQLite was found in it"
                       : "; its libraries were not examined");
        if (e->holds) {
            doctor_settings_compiled_in(d, d->program, e);
        }
        if (e->holds && e->cipher) {
            doctor_cipher(d, FINDING_UNKNOWN, d->program);
        }
    } else {
        return true;
    }
    return false;
}

/* ---- SQLite in files ----------------------------------------------------- */

static bool is_sqlite_library(const struct elf_look *e)
{
    return e->holds && e->exports && e->interp[0] == '\0';
}

/* A module that exports the SQLite in it may still call it directly. */
static bool is_shared_sqlite(const char *path)
{
    const char *slash = strrchr(path, '/');

    return strncmp(slash == NULL ? path : slash + 1, "lib", 3) == 0;
}

/* True when it says something. */
static bool look_at(struct doctor *d, const char *path)
{
    struct elf_look e;
    int rv = elf_look(path, &e);

    if (rv != 0) {
        doctor_say(d, FINDING_UNKNOWN, path, NULL, "cannot be read: %s",
                   strerror(-rv));
        return true;
    }
    if (e.holds && e.past_libc &&
        lacks_kernel(d, path, "has a pure Go SQLite")) {
        return true;
    }
    if (is_sqlite_library(&e)) {
        doctor_say(d, FINDING_WORKS, path, NULL, "a shared SQLite");
    } else if (e.holds && e.past_libc) {
        d->needs_run = true;
        doctor_say(d, FINDING_WORKS, path, NULL,
                   "SQLite is compiled in, in Go, which bypasses libc: marmot "
                   "run handles its system calls");
    } else if (e.holds) {
        doctor_say(d, FINDING_WORKS, path, NULL, "SQLite is compiled in");
    }
    if (is_sqlite_library(&e) && is_shared_sqlite(path) &&
        doctor_why_no_vfs(d, path, &e) == NO_VFS_NONE) {
        doctor_settings_shared(d, path);
    } else if (e.holds) {
        doctor_settings_compiled_in(d, path, &e);
    }
    if (e.holds && e.cipher) {
        doctor_cipher(d, FINDING_UNKNOWN, path);
    }
    return e.holds;
}

/* "\tlibc.so.6 => /lib/.../libc.so.6 (0x7f...)"; NULL: no file. */
static char *library_of(char *line)
{
    char *path = strstr(line, "=> ");
    char *end = strstr(line, " (0x");

    if (path == NULL || end == NULL || end < path) {
        return NULL;
    }
    *end = '\0';
    return path[3] == '/' ? path + 3 : NULL;
}

/* All libraries that come with a file when it is loaded, by its loader. Returns
 * how many of them say something about SQLite. */
static unsigned look_at_libraries(struct doctor *d, const char *path,
                                  const char *loader)
{
    static char list[LIST_BYTES];
    char flag[] = "--list", file[PATH_MAX], interp[ELF_INTERP_MAX];
    char *argv[] = {interp, flag, file, NULL};
    char *rest = list, *line;
    unsigned said = 0;

    /* Some name their libraries from where they are. */
    if (realpath(path, file) == NULL) {
        snprintf(file, sizeof file, "%s", path);
    }
    snprintf(interp, sizeof interp, "%s", loader);
    if (!is_trusted_loader(loader) ||
        doctor_run(argv, list, sizeof list) != 0) {
        doctor_say(d, FINDING_UNKNOWN, path, NULL,
                   "its libraries cannot be listed with %s", loader);
        return 1;
    }
    while ((line = strsep(&rest, "\n")) != NULL) {
        const char *library = library_of(line);
        if (strstr(line, "not found") != NULL) {
            doctor_say(d, FINDING_UNKNOWN, path, "install it",
                       "a library is missing:%s", line);
            said++;
        } else if (library != NULL) {
            said += look_at(d, library);
        }
    }
    return said;
}

/* Returns the loader of the examined program, which also loads its modules. */
static const char *module_loader(const struct doctor *d)
{
    static struct elf_look program;

    return elf_look(d->program, &program) == 0 ? program.interp : "";
}

void doctor_module(struct doctor *d, const char *path, const char *what)
{
    doctor_say(d, FINDING_NOTE, path, NULL, "%s", what);
    if (!look_at(d, path) &&
        look_at_libraries(d, path, module_loader(d)) == 0) {
        doctor_say(d, FINDING_UNKNOWN, path, NULL, "no SQLite was found in it");
    }
}

void doctor_program(struct doctor *d)
{
    struct elf_look e;
    unsigned said;
    int rv = elf_look(d->program, &e);

    if (rv != 0) {
        doctor_say(d, FINDING_UNKNOWN, d->program, NULL, "cannot be read: %s",
                   strerror(-rv));
        return;
    }
    if (lacks_kernel(d, d->program, doctor_filter_reason(d->program)) ||
        !can_be_preloaded(d, &e) || has_rights(d)) {
        return;
    }
    said = look_at(d, d->program);
    said += look_at_libraries(d, d->program, e.interp);
    /* An interpreter that contains SQLite may still load another engine. */
    if (doctor_modules(d) || said > 0) {
        return;
    }
    if (e.names) {
        doctor_say(d, FINDING_WORKS, d->program, NULL,
                   "loads a shared SQLite while it runs");
        doctor_settings_shared(d, d->program);
    } else {
        doctor_say(d, FINDING_UNKNOWN, d->program, NULL,
                   "no SQLite was found in it or its libraries; it may load a "
                   "module or start another program that has one");
    }
}
