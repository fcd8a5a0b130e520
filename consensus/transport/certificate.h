/* Checks that a certificate file matches its key, and finds its expiry time. */
#ifndef CONSENSUS_TRANSPORT_CERTIFICATE_H
#define CONSENSUS_TRANSPORT_CERTIFICATE_H

#include <openssl/x509.h>
#include <stddef.h>
#include <stdint.h>

/* Returns when the first of these certificates expires, as time(). `chain`
 * may be NULL. */
int64_t certificate_chain_expires(const X509 *own, STACK_OF(X509) * chain);

/* Returns 0 and stores the expiry time, as a value of time(). Returns < 0 with
 * a message in `why` if a file is unusable, other users can read the key, or
 * the certificate is outside its validity period. */
int certificate_check(const char *certificate, const char *key,
                      int64_t *expires, char *why, size_t size);

#endif
