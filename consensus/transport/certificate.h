/* A certificate and its key in files: do they belong together, until when? */
#ifndef CONSENSUS_TRANSPORT_CERTIFICATE_H
#define CONSENSUS_TRANSPORT_CERTIFICATE_H

#include <stddef.h>
#include <stdint.h>

/* Returns 0 and until when it is valid (as time()), or < 0 with a line in
 * `why`: a file that cannot be used, a key that others can read, a date. */
int certificate_check(const char *certificate, const char *key,
                      int64_t *expires, char *why, size_t size);

#endif
