/* The commands for an archive (ARCHIVE.md). This is the only header
 * of the directory that other code may include. A function that returns int
 * returns an exit status. */
#ifndef CLI_ARCHIVE_ARCHIVE_H
#define CLI_ARCHIVE_ARCHIVE_H

#include "cli/internal.h"

int create_archive_command(const struct call *c);
int history_command(const struct call *c);

/* Returns true if the arguments of `marmot restore` name an archive. */
bool restore_is_from_archive(const struct call *c);
int restore_from_archive(const struct call *c);

/* Implements `marmot verify -archive` for one database. */
int archive_verify(const struct call *c, const char *name);

/* Prints the archive's table of `marmot status`, if the node has -archive. */
void archive_print(const json_t *document);

#endif
