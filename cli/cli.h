/* The client commands: `marmot status` and its like, over a node's pane.
 *
 * They run in a process of their own and simply wait. Exit status 0 done,
 * 1 failed, 2 usage. */
#ifndef CLI_CLI_H
#define CLI_CLI_H

struct flag;

/* Turns `marmot -pane HOST status` into `marmot status -pane HOST`. */
void cli_move_command_first(int argc, char **argv);

/* argv[1] is the command. Returns the exit status. */
int cli_main(int argc, char **argv, const struct flag *node_flags);

/* What `marmot -help` prints. */
void cli_help(const struct flag *node_flags);

/* Prints an example and the commands. Returns the status of a usage error. */
int cli_usage(void);

#endif
