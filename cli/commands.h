/* The table of commands (commands.c) and of their flags (flags.c).
 * node/options/table.c has the flags of a node.
 *
 * cli.c parses the command line by these rows. `marmot help` prints them, and
 * the completion, the manual page and REFERENCE.md come from its output.
 * Texts are plain sentences: flags, commands and WORDS for values are set
 * apart by how they are written. */
#ifndef CLI_COMMANDS_H
#define CLI_COMMANDS_H

#include <getopt.h>
#include <stdbool.h>

#include "base/flags.h"

struct call;

enum command_trait {
    COMMAND_ASKS_NODE = 1 << 0, /* It uses a node's control pane. */
    COMMAND_WAITS = 1 << 1,    /* It first waits for a node that is starting. */
    COMMAND_REPORTS = 1 << 2,  /* It has failed if its output is lost. */
    COMMAND_IN_ORDER = 1 << 4, /* The first argument ends the flags. */
    COMMAND_STARTS_PROGRAM = 1 << 5, /* The words after -- are call.program. */
    COMMAND_TAKES_APPLICATION = 1 << 6, /* The first argument may name one. */
    COMMAND_INTERNAL = 1 << 7, /* Only Marmot's own units and charts run it. */
};

/* Which arguments name a database, so that its path can replace them. */
enum database_arguments {
    DATABASE_NONE,
    DATABASE_FIRST,
    DATABASE_FIRST_OF_TWO, /* unless -all is given */
    DATABASE_AFTER_LABEL,  /* all but the first, and but patterns */
    DATABASE_IN_ARCHIVE,   /* the second */
    DATABASE_ALL,
};

struct command {
    const char *name;
    const char *arguments; /* "SHARD NODE", or "" */
    const char *brief;     /* half a line, for the list */
    const char *more;      /* what to know before it is used, or "" */
    const char *example;   /* the words after the name, as typed in a shell */
    int (*run)(const struct call *c);    /* It returns the exit status. */
    bool (*setup)(const struct call *c); /* the step for setup_run() */
    int least, most;                     /* the number of arguments */
    unsigned traits;
    enum database_arguments databases;
};

struct flag {
    const char *name;   /* without dashes */
    const char *value;  /* "HOST:PORT", or "" for a switch */
    const char *preset; /* what counts without it, or "" */
    const char *brief;
    const char *more;
};

/* A name has one row for each of its meanings. */
struct command_flag {
    struct flag text;
    /* The commands that use the flag, separated by spaces. "*" stands for all
     * that ask a node, and NULL for all commands. */
    const char *commands;
    bool repeatable;
    bool list;          /* The value is a list with commas. */
    const char *mirror; /* It goes to call.files under this MIRROR_FLAG_*. */
};

#define COMMAND_FLAGS_MAX (FLAGS_MAX - 1)

/* Each ends with an entry whose name is NULL. */
extern const struct command commands[];
extern const struct command_flag command_flags[];

/* NULL: there is none. */
const struct command *command_find(const char *name);

/* Returns true if `words`, which are separated by spaces, include `word`. */
bool command_is_among(const char *words, const char *word);

bool command_uses(const struct command *c, const struct command_flag *f);

/* Returns the row of that name that the command uses, or else the first row of
 * that name, or NULL. */
const struct command_flag *command_flag_find(const struct command *c,
                                             const char *name);

/* What getopt returns for flags[0]; the others follow. */
#define FLAG_FIRST 256

/* `flags` for flags_next(), and -h for -help; `out` has two entries more than
 * they are. What a switch takes is `switches`: no_argument, or
 * optional_argument. */
void flags_known(const struct flag *flags, int switches, struct option *out);

#endif
