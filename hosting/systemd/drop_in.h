/* The text of unit files, and the settings that give a service Marmot. The
 * functions return texts that the caller frees. */
#ifndef HOSTING_SYSTEMD_DROP_IN_H
#define HOSTING_SYSTEMD_DROP_IN_H

#include <stdio.h>

#define DROP_IN_MARK "# marmot connect wrote this file"
#define DROP_IN_HEADER DROP_IN_MARK ", and marmot disconnect removes it.\n"
/* These characters before a command change how systemd runs it. */
#define DROP_IN_COMMAND_PREFIXES "-:+!@|"

/* As open_memstream(), but never fails. */
FILE *drop_in_open(char **text, size_t *size);

/* Returns `before`, followed by the assignments of the [Service] section of the
 * unit file `text`. Each is one line, KEY=VALUE. */
char *drop_in_collect(const char *before, const char *text);

/* Returns the lines of `key` that follow its last empty assignment. */
char *drop_in_values(const char *lines, const char *key);

/* Returns `word` in quotes, for a list of paths or for a command. */
char *drop_in_quote(const char *word, bool in_command);

/* Returns true if a setting that takes one path can have `path` as it is. */
bool drop_in_is_verbatim(const char *path);

/* Returns true if the file at `path` has DROP_IN_MARK. */
bool drop_in_has_mark(const char *path);

struct drop_in {
    const char *lines;   /* drop_in_collect() has read the unit's own files. */
    const char *library; /* This is the entry for LD_PRELOAD. */
    const char *paths;   /* The assignment of MARMOT_PATHS, or NULL. */
    const char *program; /* It runs the commands; NULL for LD_PRELOAD alone. */
    const char *group;   /* The service needs this group; or NULL. */
    const char *identifier;   /* This is the file name of its own program. */
    const char *capabilities; /* `program` must pass these on; or NULL. */
    bool needs_tracing;       /* See shim/run/tracer.h. */
};

/* Returns a [Service] section, or NULL if a command cannot be run through
 * `program`. */
char *drop_in_text(const struct drop_in *d);

/* Returns true if the drop-in `text` starts the commands with marmot run. */
bool drop_in_is_wrapping(const char *text);

/* Returns true if the drop-in `text` was made for other `lines`, and that
 * matters. */
bool drop_in_is_outdated(const char *text, const char *lines);

/* Returns the line that makes systemd restart a service with these `lines` when
 * the library has ended its program (base/drivers.h), or "". */
const char *drop_in_restart_line(const char *lines);

#endif
