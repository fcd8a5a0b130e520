/* Records the files that a connected application has written, as the client
 * library samples them (vfs/client/guest_stored.h). base/stored_record.h
 * describes the record. The companion decides which of the files matter. Call
 * the functions on the loop. */
#ifndef NODE_HOSTING_STORED_FILES_H
#define NODE_HOSTING_STORED_FILES_H

#include <stddef.h>

struct node;

/* Keeps `n` for the life of the process. */
void stored_files_init(const struct node *n);

/* `text` comes from a program, and has no terminator. Returns false if it is
 * another kind of report. */
bool stored_files_add_report(const char *text, size_t len);

#endif
