/* Names the file system in an error that it may have caused. */
#ifndef BASE_FILE_SYSTEM_H
#define BASE_FILE_SYSTEM_H

#include <stddef.h>

/* Call this after an operation on `path` has failed; `why` holds the message.
 * If `path`, or else its directory, is not on a local file system that is known
 * to work, this appends the type of the file system and what to do. */
void file_system_blame(const char *path, char *why, size_t size);

#endif
