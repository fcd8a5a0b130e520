/* marmot files, and what other commands need of mirrored directories. */
#ifndef CLI_HOSTING_MIRROR_FILES_H
#define CLI_HOSTING_MIRROR_FILES_H

struct call;

int files_command(const struct call *c);

/* Asks the mirror of `directory` to supply the first content, or withdraws that
 * request. Returns false after a message. */
bool files_request_import(const char *directory, bool requested);

#endif
