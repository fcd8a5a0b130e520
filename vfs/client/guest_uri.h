/* A URI with vfs=marmot that a driver has passed on as a file name, because its
 * option for URIs is off or "file:" is missing. Commits would go to a local
 * file of that name, so every integration method refuses to open it. */
#ifndef VFS_CLIENT_GUEST_URI_H
#define VFS_CLIENT_GUEST_URI_H

#include <sys/types.h>

bool guest_uri_is_unparsed(const char *name);

/* Reports the refusal of such a name to the node of the intended database, and
 * writes the reason to `why`, of UNOPENED_WHY_BYTES. `program` is 0 for this
 * process. */
void guest_uri_report(const char *name, pid_t program, char *why);

#endif
