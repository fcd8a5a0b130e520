/* The flags -files, -files-exclude, -files-db and -files-wait. */
#ifndef HOSTING_MIRROR_OPTIONS_H
#define HOSTING_MIRROR_OPTIONS_H

#include <limits.h>

#include "hosting/mirror/failure.h"
#include "vfs/shared/directory_rules.h"

#define MIRROR_DIRECTORIES_MAX 16
#define MIRROR_FLAGS_MAX 128

#define MIRROR_FLAG_EXCLUDE "-files-exclude"
#define MIRROR_FLAG_DB "-files-db"
#define MIRROR_FLAG_WAIT "-files-wait"

/* The flags as a command has received them. A zeroed struct has none. */
struct mirror_flags {
    unsigned count; /* It can exceed the maximum, which is an error. */
    struct {
        const char *name, *value;
    } list[MIRROR_FLAGS_MAX];
};

struct mirror_root {
    char name[NAME_MAX + 1]; /* It is the same on all hosts. */
    char path[PATH_MAX];
    bool is_named; /* The flag was NAME=DIR, so hosts may differ in DIR. */
};

struct mirror_options {
    const char *database; /* This is the path of the singleton's database. */
    char files_db[PATH_MAX];
    char state_parent[PATH_MAX]; /* This is the directory of `files_db`. */
    const char *vfs;
    uint64_t wait_ms;
    /* Unless it is NULL, a step calls this for each file that it visits. */
    void (*on_progress)(void *arg);
    void *arg;
    struct directory_rules rules;
    unsigned count;
    struct mirror_root roots[MIRROR_DIRECTORIES_MAX];
};

/* `name` is a MIRROR_FLAG_*. Borrows `value`. */
void mirror_flags_add(struct mirror_flags *f, const char *name,
                      const char *value);

/* Checks the flags. `database` is borrowed, and NULL without -singleton. */
bool mirror_options_parse(struct mirror_options *o, const char *database,
                          const struct mirror_flags *f,
                          struct failure *failure);

/* Fills `argv` with the command line of the mirror process, and returns it.
 * Returns NULL if there are no flags. The flags must have been checked. */
#define MIRROR_ARGV_MAX (2 * MIRROR_FLAGS_MAX + 3)
char *const *mirror_flags_argv(const struct mirror_flags *f,
                               const char *database,
                               const char *argv[MIRROR_ARGV_MAX]);

#endif
