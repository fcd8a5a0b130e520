/* Secrets and certificates in a folder of the test's own. */
#ifndef TESTS_PROOFS_H
#define TESTS_PROOFS_H

#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "consensus/transport/secrets.h"
#include "tests/unit/folder.h"

#define UNUSED __attribute__((unused))

struct authority {
    X509 *crt;
    EVP_PKEY *key;
};

static UNUSED void file_put(const char *path, const char *text, mode_t mode)
{
    FILE *f = fopen(path, "w");

    assert_non_null(f);
    fputs(text, f);
    fclose(f);
    assert_int_equal(chmod(path, mode), 0);
}

static X509 *certificate(EVP_PKEY *key, const struct authority *by, long days,
                         const char *purpose)
{
    X509 *crt = X509_new();
    X509_EXTENSION *e;

    X509_set_version(crt, 2);
    ASN1_INTEGER_set(X509_get_serialNumber(crt), by == NULL ? 1 : 2);
    X509_gmtime_adj(X509_getm_notBefore(crt), -86400L * 3);
    X509_gmtime_adj(X509_getm_notAfter(crt), 86400L * days);
    X509_set_pubkey(crt, key);
    X509_NAME_add_entry_by_txt(X509_get_subject_name(crt), "CN", MBSTRING_ASC,
                               (const unsigned char *)(by ? "node" : "ca"), -1,
                               -1, 0);
    X509_set_issuer_name(crt,
                         X509_get_subject_name(by != NULL ? by->crt : crt));
    if (by == NULL) {
        e = X509V3_EXT_conf_nid(NULL, NULL, NID_basic_constraints,
                                "critical,CA:TRUE");
        X509_add_ext(crt, e, -1);
        X509_EXTENSION_free(e);
    } else if (purpose != NULL) {
        e = X509V3_EXT_conf_nid(NULL, NULL, NID_ext_key_usage, purpose);
        X509_add_ext(crt, e, -1);
        X509_EXTENSION_free(e);
    }
    X509_sign(crt, by != NULL ? by->key : key, EVP_sha256());
    return crt;
}

static UNUSED struct authority authority_new(void)
{
    struct authority a = {.key = EVP_EC_gen("P-256")};

    a.crt = certificate(a.key, NULL, 100, NULL);
    return a;
}

static UNUSED void authority_free(struct authority *a)
{
    X509_free(a->crt);
    EVP_PKEY_free(a->key);
}

/* node.crt, node.key and ca.crt in `dir`, for so many days from now. */
static UNUSED void certify(const char *dir, const struct authority *by,
                           long days, const char *purpose)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *crt = certificate(key, by, days, purpose);
    char path[128];
    FILE *f;

    snprintf(path, sizeof path, "%s/node.crt", dir);
    f = fopen(path, "w");
    assert_int_equal(PEM_write_X509(f, crt), 1);
    fclose(f);
    snprintf(path, sizeof path, "%s/node.key", dir);
    f = fopen(path, "w");
    assert_int_equal(PEM_write_PrivateKey(f, key, NULL, NULL, 0, NULL, NULL),
                     1);
    fclose(f);
    chmod(path, 0600);
    snprintf(path, sizeof path, "%s/ca.crt", dir);
    f = fopen(path, "w");
    assert_int_equal(PEM_write_X509(f, by->crt), 1);
    fclose(f);
    X509_free(crt);
    EVP_PKEY_free(key);
}

static UNUSED struct secrets *with_secret(const char *dir, const char *text,
                                          bool plain)
{
    struct secrets *s = NULL;
    char path[128], why[256] = "";

    snprintf(path, sizeof path, "%s/secret", dir);
    file_put(path, text, 0600);
    if (secrets_open(
            &(struct secrets_options){.secret_file = path, .plain = plain}, &s,
            why, sizeof why) != 0) {
        fail_msg("%s", why);
    }
    return s;
}

static UNUSED struct secrets *with_certificate(const char *dir)
{
    struct secrets *s = NULL;
    char why[256] = "";

    if (secrets_open(&(struct secrets_options){.tls_dir = dir}, &s, why,
                     sizeof why) != 0) {
        fail_msg("%s", why);
    }
    return s;
}

#endif
