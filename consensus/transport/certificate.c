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

static int check_dates(const X509 *own, const char *path, int64_t *expires,
                       char *why, size_t size)
{
    int days = 0, seconds = 0;

    if (X509_cmp_current_time(X509_get0_notBefore(own)) > 0) {
        snprintf(why, size, "%s is not valid yet", path);
        return ERR_MISMATCH;
    }
    if (X509_cmp_current_time(X509_get0_notAfter(own)) < 0 ||
        ASN1_TIME_diff(&days, &seconds, NULL, X509_get0_notAfter(own)) != 1) {
        snprintf(why, size, "%s has expired", path);
        return ERR_MISMATCH;
    }
    *expires = time(NULL) + (int64_t)days * 86400 + seconds;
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
        /* said */
    } else if (SSL_CTX_use_certificate_chain_file(ctx, certificate) != 1) {
        rv = bad(certificate, why, size);
    } else if (SSL_CTX_use_PrivateKey_file(ctx, key, SSL_FILETYPE_PEM) != 1 ||
               SSL_CTX_check_private_key(ctx) != 1) {
        rv = bad(key, why, size);
    } else {
        rv = check_dates(SSL_CTX_get0_certificate(ctx), certificate, expires,
                         why, size);
    }
    SSL_CTX_free(ctx);
    return rv;
}
