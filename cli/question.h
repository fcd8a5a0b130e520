/* Questions that a command asks only on a terminal, so that no script waits for
 * an answer. */
#ifndef CLI_QUESTION_H
#define CLI_QUESTION_H

/* Returns true if the standard input and the standard error are terminals. */
bool question_has_terminal(void);

/* Prints the question and "[y/N]". Returns true if the answer is y or yes. */
bool question_ask(const char *format, ...)
    __attribute__((format(printf, 1, 2)));

#endif
