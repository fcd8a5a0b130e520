/* Parses and runs a command: `marmot status` and its like (commands.h).
 *
 * They run in a process of their own and simply wait. Exit status 0 done,
 * 1 failed, 2 usage. */
#ifndef CLI_CLI_H
#define CLI_CLI_H

#include <stdbool.h>

struct call;
struct flag;

/* What the commands need from node/, which stands above cli/. */
struct cli_node {
    const struct flag *flags;
    bool (*is_host_flag)(const char *name);
    int (*recover)(const struct call *c);
    int (*print_secret)(void);
    int (*follow)(const struct call *c);
};

/* Turns `marmot -pane HOST status` into `marmot status -pane HOST`. */
void cli_move_command_first(int argc, char **argv);

/* argv[1] is the command. Returns the exit status. */
int cli_main(int argc, char **argv, const struct cli_node *node);

/* Fills in the flags and arguments of c->command, which is argv[0]. Returns 0,
 * -1 after printing the help, or the exit status after a message. The caller
 * calls call_close() in any case. */
int cli_parse(struct call *c, int argc, char **argv);

/* Prints the main commands, for `marmot help` and `marmot -help`. */
void cli_help(void);

/* Prints the same. Returns the status of a usage error. */
int cli_usage(void);

#endif
