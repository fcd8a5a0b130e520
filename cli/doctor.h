/* marmot doctor: the parts.
 *
 *   doctor.c          the command, the report
 *   doctor_common.c   findings, and asking other programs
 *   doctor_program.c  which file is run, and what it and its libraries are
 *   doctor_modules.c  what an interpreter loads only later
 *   doctor_trace.c    what the program does when it runs
 *   doctor_files.c    the other files that it writes
 *   doctor_confined.c AppArmor and SELinux
 *   doctor_setup.c    LD_PRELOAD and the user of the caller
 *   doctor_node.c     the node, its databases, permissions */
#ifndef CLI_DOCTOR_H
#define CLI_DOCTOR_H

#include <limits.h>
#include <time.h>

#include "base/elf_look.h"
#include "cli/confinement.h"
#include "cli/internal.h"
#include "vfs/search/sqlite_search.h"

enum finding {
    FINDING_WORKS,
    FINDING_NOT,     /* this will not be replicated */
    FINDING_UNKNOWN, /* cannot tell */
    FINDING_NOTE     /* decides nothing */
};

struct doctor {
    const struct call *call;
    char program[PATH_MAX]; /* what is run in the end */
    char script[PATH_MAX];  /* what was asked for, if that is a script */
    json_t *findings;
    json_t *databases; /* With -run, it maps paths to what was seen; or NULL. */
    json_t *files; /* With -run, it lists the other written files; or NULL. */
    unsigned count[FINDING_NOTE + 1];
    bool denied;      /* The user lacks permission to write a database. */
    bool unloadable;  /* The loader rejects the library in LD_PRELOAD. */
    bool unsupported; /* The program needs a newer kernel. */
    bool needs_run;   /* LD_PRELOAD does not reach it, `marmot run` does */
    bool is_confined; /* As a service, the program has `label`. */
    char label[LABEL_BYTES];
};

/* ---- doctor_common.c ---- */

extern const char *const doctor_words[FINDING_NOTE + 1];

/* One line of the report: `about` a file, mostly; what to do, or NULL. */
void doctor_say(struct doctor *d, enum finding finding, const char *about,
                const char *todo, const char *format, ...)
    __attribute__((format(printf, 5, 6)));

/* What a program prints, `size` - 1 bytes at the most, ended by a 0. Returns
 * its exit status, or -1: not run, killed by a signal, or longer than 10 s.
 * LD_PRELOAD is not passed on. */
int doctor_run(char *const argv[], char *out, size_t size);

/* ---- doctor_program.c ---- */

/* Fills d->program; false when there is nothing more to look at. */
bool doctor_find(struct doctor *d, const char *command);
void doctor_program(struct doctor *d);
/* Returns true if the command is a static or a musl program. */
bool doctor_lacks_glibc(const struct call *c);
/* Returns why the library that we would preload cannot serve a file, or NULL.
 */
const char *doctor_filter_reason(const char *path);
/* Reports which SQLCipher databases are refused. */
void doctor_cipher(struct doctor *d, enum finding finding, const char *path);
/* A library or module by itself: what does it say about SQLite? */
void doctor_module(struct doctor *d, const char *path, const char *what);

/* ---- doctor_modules.c ---- */

/* Returns false where the program is no interpreter that is known. */
bool doctor_modules(struct doctor *d);

/* ---- doctor_settings.c ---- */

#define DOCTOR_NO_VFS_ADVICE \
    "see \"Programs without the VFS\" in PRELOAD.md for what differs"

/* Returns NO_VFS_NONE unless the file with SQLite shows a reason. */
enum no_vfs_reason doctor_why_no_vfs(const struct doctor *d, const char *path,
                                     const struct elf_look *e);
void doctor_settings_shared(struct doctor *d, const char *path);
void doctor_settings_compiled_in(struct doctor *d, const char *path,
                                 const struct elf_look *e);
/* Calls one of the two functions above for a module of an interpreter. */
void doctor_settings_module(struct doctor *d, const char *path);
/* `name` is the base name of d->program. */
void doctor_settings_interpreter(struct doctor *d, const char *name);

/* ---- doctor_trace.c ---- */

/* Runs the program until it exits, and fills d->program and d->databases. */
void doctor_trace(struct doctor *d);

/* ---- doctor_files.c ---- */

/* Reports which of the paths that are the keys of `written` have changed since
 * the time `since` and are not replicated. Fills d->files. */
void doctor_files(struct doctor *d, json_t *written, time_t since);

/* ---- doctor_confined.c ---- */

/* Fills d->is_confined and d->label. */
void doctor_find_label(struct doctor *d);
/* Lets a confined program use this file or directory. */
void doctor_share(const struct doctor *d, const char *path);
/* Runs the program for -run, as its service would. Returns an exit status. */
int doctor_execute(const struct doctor *d);
/* Call this after all other findings. */
void doctor_confined(struct doctor *d);

/* ---- doctor_setup.c ---- */

/* Fails if LD_PRELOAD names a library of Marmot that cannot be loaded. The
 * remedy names `library`. */
void doctor_preload(struct doctor *d, const char *library);
/* Names the limits of separate users, if the node has another user. */
void doctor_users(struct doctor *d);

/* ---- doctor_node.c ---- */
void doctor_node(struct doctor *d);

#endif
