/* The process as whoever started it left it, made fit for a node and for the
 * commands to it. */
#ifndef NODE_PROCESS_H
#define NODE_PROCESS_H

#include <uv.h>

/* First of all. Descriptors 0, 1 and 2 are open afterwards, so that no
 * database, log or socket gets their numbers. What the shell exports for
 * applications is not for this program: without LD_PRELOAD's libmarmot-preload
 * it starts once more in this very process. From here on, stdout and stderr
 * escape their text (base/output.h). Returns 0, or -1 with a line on stderr. */
int process_prepare(char **argv);

/* The same for `marmot run`, whose supervisor must not have the library loaded.
 * LD_PRELOAD keeps its value for the program. */
int process_prepare_run(char **argv);

/* Unsets MARMOT_REQUIRE, which is meant for applications. */
void process_allow_plain_files(void);

/* Keeps the SQLite files of a command away from an enclosing `marmot run`. A
 * command replicates through the VFS, so the supervisor would compete with it
 * for the write lock, and would take its scratch files for new databases. */
void process_open_unsupervised(void);

/* Begin anew, in this very process. Returns 1, with a line on stderr, when that
 * fails. */
int process_again(char **argv);

/* May this user write what a node left in `folder`? Returns 0, or -EACCES with
 * the way out in `why`. */
int process_check_rights(const char *folder, char *why, size_t size);

/* A node takes as many descriptors as it may have. */
void process_raise_descriptors(void);

/* Call `stop` on the loop when the process is told to end: SIGTERM, SIGINT, and
 * SIGHUP unless that is ignored already, as nohup has it. */
void process_on_signals(uv_loop_t *loop, void (*stop)(void *arg), void *arg);

/* While the loop does not run, a signal ends the process at once. */
void process_pause_signals(void);
void process_resume_signals(void);

void process_close_signals(void);

#endif
