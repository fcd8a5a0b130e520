#include "consensus/transport/certificate.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>

#include "base/err.h"
#include "consensus/transport/secret_file.h"

static int bad(const char *path, char *why, size_t size)
{
    const char *text = ERR_reason_error_string(ERR_peek_last_error());

    snprintf(why, size, "cannot use %s: %s", path,
             text == NULL ? "no reason given" : text);
    return ERR_MISMATCH;
}

static int64_t expiry_time(const X509 *certificate)
{
    struct tm tm;

    return ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &tm) == 1
               ? timegm(&tm)
               : 1;
}

int64_t certificate_chain_expires(const X509 *own, STACK_OF(X509) * chain)
{
    int64_t first = expiry_time(own);

    for (int i = 0; i < sk_X509_num(chain); i++) {
        int64_t expires = expiry_time(sk_X509_value(chain, i));
        first = expires < first ? expires : first;
    }
    return first;
}

static int check_dates(SSL_CTX *ctx, const char *path, int64_t *expires,
                       char *why, size_t size)
{
    const X509 *own = SSL_CTX_get0_certificate(ctx);
    STACK_OF(X509) *chain = NULL;

    if (X509_cmp_current_time(X509_get0_notBefore(own)) > 0) {
        snprintf(why, size, "%s is not valid yet", path);
        return ERR_MISMATCH;
    }
    if (expiry_time(own) < time(NULL)) {
        snprintf(why, size, "%s has expired", path);
        return ERR_MISMATCH;
    }
    SSL_CTX_get0_chain_certs(ctx, &chain);
    *expires = certificate_chain_expires(own, chain);
    return 0;
}

int certificate_check(const char *certificate, const char *key,
                      int64_t *expires, char *why, size_t size)
{
    SSL_CTX *ctx = SSL_CTX_new(TLS_server_method());
    struct stat st;
    int rv = 0;

    ERR_clear_error();
    if (ctx == NULL) {
        snprintf(why, size, "out of memory");
        return ERR_IO;
    }
    if (stat(key, &st) == 0) {
        rv = secret_file_check(&st, key, why, size);
    }
    if (rv != 0) {
        /* `why` is set already. */
    } else if (SSL_CTX_use_certificate_chain_file(ctx, certificate) != 1) {
        rv = bad(certificate, why, size);
    } else if (SSL_CTX_use_PrivateKey_file(ctx, key, SSL_FILETYPE_PEM) != 1 ||
               SSL_CTX_check_private_key(ctx) != 1) {
        rv = bad(key, why, size);
    } else {
        rv = check_dates(ctx, certificate, expires, why, size);
    }
    SSL_CTX_free(ctx);
    return rv;
}
