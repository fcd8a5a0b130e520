/* A certificate and its key in files: do they belong together, until when? */
#ifndef CONSENSUS_TRANSPORT_CERTIFICATE_H
#define CONSENSUS_TRANSPORT_CERTIFICATE_H

#include <openssl/x509.h>
#include <stddef.h>
#include <stdint.h>

/* Returns when the first of these certificates expires, as time(). `chain`
 * may be NULL. */
int64_t certificate_chain_expires(const X509 *own, STACK_OF(X509) * chain);

/* Returns 0 and until when it is valid (as time()), or < 0 with a line in
 * `why`: a file that cannot be used, a key that others can read, a date. */
int certificate_check(const char *certificate, const char *key,
                      int64_t *expires, char *why, size_t size);

#endif
