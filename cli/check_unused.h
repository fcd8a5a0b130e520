/* Checks the place where a command is about to write a database. */
#ifndef CLI_CHECK_UNUSED_H
#define CLI_CHECK_UNUSED_H

/* Returns 0 if a database can be written to `file`, or 1 after a message.
 * SQLite would apply a leftover -wal or -journal to the new file. */
int check_unused(const char *file);

#endif
