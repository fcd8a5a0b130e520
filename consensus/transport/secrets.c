#include "consensus/transport/secrets.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/kdf.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "consensus/transport/certificate.h"
#include "consensus/transport/secret_file.h"

#define SAY_AGAIN_S 3600
#define WARN_S (30 * 86400L)
#define WARN_AGAIN_S 86400

/* What the files were when they were read last. */
struct look {
    struct {
        struct timespec changed;
        ino_t inode;
        off_t size;
    } file[3];
};

struct secrets {
    char path[PATH_MAX]; /* of the file, or the folder */
    bool certificate, plain;
    SSL_CTX *dial, *accept;
    int64_t expires; /* time(); 0: never */
    struct look look;
    time_t said, warned;
    secrets_find_cb find; /* secrets_open_table() sets these two. */
    void *find_data;
};

static const char *const files[] = {"node.crt", "node.key", "ca.crt"};

/* ---- a context with keys ------------------------------------------------- */

static void free_keys(void *parent, void *ptr, CRYPTO_EX_DATA *ad, int idx,
                      long argl, void *argp)
{
    (void)parent, (void)ad, (void)idx, (void)argl, (void)argp;
    if (ptr != NULL) {
        OPENSSL_cleanse(ptr, sizeof(struct keys));
        free(ptr);
    }
}

static int keys_index(void)
{
    static int index = -1;

    if (index < 0) {
        index = SSL_CTX_get_ex_new_index(0, NULL, NULL, NULL, free_keys);
    }
    return index;
}

static const struct keys *keys_of(const SSL *ssl)
{
    return SSL_CTX_get_ex_data(SSL_get_SSL_CTX(ssl), keys_index());
}

static SSL_SESSION *session_of(SSL *ssl, const struct key *key)
{
    static const unsigned char aes_128_gcm[] = {0x13, 0x01};
    SSL_SESSION *session = SSL_SESSION_new();

    if (session != NULL &&
        (SSL_SESSION_set1_master_key(session, key->key, sizeof key->key) != 1 ||
         SSL_SESSION_set_cipher(session, SSL_CIPHER_find(ssl, aes_128_gcm)) !=
             1 ||
         SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) != 1)) {
        SSL_SESSION_free(session);
        return NULL;
    }
    return session;
}

/* The client offers the key of the first line. After a HelloRetryRequest,
 * OpenSSL asks again with the digest of the chosen cipher suite. There is only
 * one suite, so the key always fits. */
static int use_key(SSL *ssl, const EVP_MD *digest, const unsigned char **id,
                   size_t *id_len, SSL_SESSION **session)
{
    const struct key *key = &keys_of(ssl)->of[0];

    (void)digest;
    *session = session_of(ssl, key);
    *id = (const unsigned char *)key->name;
    *id_len = SECRET_NAME_CHARS;
    return 1;
}

/* Dialled: whichever it is. */
static int find_key(SSL *ssl, const unsigned char *id, size_t id_len,
                    SSL_SESSION **session)
{
    const struct keys *keys = keys_of(ssl);

    *session = NULL;
    for (unsigned i = 0; i < keys->n; i++) {
        if (id_len == SECRET_NAME_CHARS &&
            CRYPTO_memcmp(id, keys->of[i].name, SECRET_NAME_CHARS) == 0) {
            *session = session_of(ssl, &keys->of[i]);
            return *session != NULL;
        }
    }
    return 1;
}

/* Dialled, with a table. TLS goes on with the last key that was found, and
 * fails unless the peer has it. secure.c provides the space for that key's
 * name. */
static int find_in_table(SSL *ssl, const unsigned char *id, size_t id_len,
                         SSL_SESSION **session)
{
    const struct secrets *s = SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl));
    char name[SECRET_NAME_CHARS + 1] = "";
    struct key key;

    *session = NULL;
    if (id_len != SECRET_NAME_CHARS ||
        !s->find(s->find_data, memcpy(name, id, id_len), &key)) {
        return 1;
    }
    *session = session_of(ssl, &key);
    memcpy(SSL_get_app_data(ssl), key.name, sizeof key.name);
    OPENSSL_cleanse(&key, sizeof key);
    return *session != NULL;
}

static SSL_CTX *new_context(bool dials)
{
    SSL_CTX *ctx =
        SSL_CTX_new(dials ? TLS_client_method() : TLS_server_method());

    if (ctx == NULL) {
        return NULL;
    }
    SSL_CTX_set_num_tickets(ctx, 0);
    SSL_CTX_set_options(ctx, SSL_OP_NO_RENEGOTIATION);
    SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
    /* These override the versions and suites of the host's openssl.cnf. */
    SSL_CTX_clear_options(ctx, SSL_OP_NO_TLSv1_3);
    if (SSL_CTX_set_min_proto_version(ctx, TLS1_3_VERSION) != 1 ||
        SSL_CTX_set_max_proto_version(ctx, 0) != 1 ||
        SSL_CTX_set_ciphersuites(ctx, "TLS_AES_128_GCM_SHA256") != 1) {
        SSL_CTX_free(ctx);
        return NULL;
    }
    return ctx;
}

static SSL_CTX *context_with_keys(const struct keys *from, bool dials)
{
    SSL_CTX *ctx = new_context(dials);
    struct keys *keys = malloc(sizeof *keys);

    if (ctx == NULL || keys == NULL) {
        SSL_CTX_free(ctx);
        free(keys);
        return NULL;
    }
    *keys = *from;
    SSL_CTX_set_ex_data(ctx, keys_index(), keys);
    if (dials) {
        /* Else it would trust whoever comes with any certificate. The other
         * side must not ask for one: OpenSSL takes no key then. */
        SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER, NULL);
        SSL_CTX_set_psk_use_session_callback(ctx, use_key);
    } else {
        SSL_CTX_set_psk_find_session_callback(ctx, find_key);
    }
    return ctx;
}

static int load_keys(struct secrets *s, SSL_CTX *out[2], char *why, size_t size)
{
    struct keys keys = {.n = 0};
    int rv = secret_file_read(s->path, &keys, why, size);

    if (rv == 0) {
        out[0] = context_with_keys(&keys, true);
        out[1] = context_with_keys(&keys, false);
    }
    OPENSSL_cleanse(&keys, sizeof keys);
    return rv;
}

/* ---- a context with a certificate ---------------------------------------- */

static const char *last_error(void)
{
    const char *text = ERR_reason_error_string(ERR_peek_last_error());

    return text == NULL ? "no reason given" : text;
}

/* Would the peers take our own? */
static int check_chain(SSL_CTX *ctx, const char *dir, int64_t *expires,
                       char *why, size_t size)
{
    X509 *own = SSL_CTX_get0_certificate(ctx);
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    STACK_OF(X509) *chain = NULL;
    int rv = ERR_MISMATCH;

    SSL_CTX_get0_chain_certs(ctx, &chain);
    if (check == NULL || X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(ctx),
                                             own, chain) != 1) {
        snprintf(why, size, "%s: %s", dir, last_error());
    } else if (X509_verify_cert(check) != 1) {
        snprintf(
            why, size, "%s/node.crt cannot be verified with ca.crt: %s", dir,
            X509_verify_cert_error_string(X509_STORE_CTX_get_error(check)));
    } else {
        *expires =
            certificate_chain_expires(own, X509_STORE_CTX_get0_chain(check));
        rv = 0;
    }
    X509_STORE_CTX_free(check);
    return rv;
}

static SSL_CTX *context_with_certificate(const char *dir, bool dials, char *why,
                                         size_t size)
{
    SSL_CTX *ctx = new_context(dials);
    char path[3][PATH_MAX + 16];

    for (unsigned i = 0; i < 3; i++) {
        snprintf(path[i], sizeof path[i], "%s/%s", dir, files[i]);
    }
    ERR_clear_error();
    if (ctx == NULL) {
        snprintf(why, size, "out of memory");
    } else if (SSL_CTX_use_certificate_chain_file(ctx, path[0]) != 1) {
        snprintf(why, size, "cannot use %s: %s", path[0], last_error());
    } else if (SSL_CTX_use_PrivateKey_file(ctx, path[1], SSL_FILETYPE_PEM) !=
                   1 ||
               SSL_CTX_check_private_key(ctx) != 1) {
        snprintf(why, size, "cannot use %s: %s", path[1], last_error());
    } else if (SSL_CTX_load_verify_locations(ctx, path[2], NULL) != 1) {
        snprintf(why, size, "cannot use %s: %s", path[2], last_error());
    } else {
        /* A node is both sides: what a certificate is for is not looked at,
         * nor the name in it, since the hello says which node it is. */
        SSL_CTX_set_purpose(ctx, X509_PURPOSE_ANY);
        /* ca.crt may be an intermediate CA. Its issuer is not trusted then. */
        X509_STORE_set_flags(SSL_CTX_get_cert_store(ctx),
                             X509_V_FLAG_PARTIAL_CHAIN);
        SSL_CTX_set_verify(
            ctx, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
        return ctx;
    }
    SSL_CTX_free(ctx);
    return NULL;
}

static int load_certificate(struct secrets *s, SSL_CTX *out[2],
                            int64_t *expires, char *why, size_t size)
{
    char key[PATH_MAX + 16];
    struct stat st;
    int rv = 0;

    snprintf(key, sizeof key, "%s/node.key", s->path);
    if (stat(key, &st) == 0) {
        rv = secret_file_check(&st, key, why, size);
    }
    if (rv != 0) {
        return rv;
    }
    for (int i = 0; i < 2; i++) {
        out[i] = context_with_certificate(s->path, i == 0, why, size);
        if (out[i] == NULL) {
            return ERR_MISMATCH;
        }
    }
    return check_chain(out[0], s->path, expires, why, size);
}

/* ---- reading and reading again ------------------------------------------- */

static void look_at(const struct secrets *s, struct look *out)
{
    char path[PATH_MAX + 16];
    struct stat st;

    memset(out, 0, sizeof *out);
    for (unsigned i = 0; i < (s->certificate ? 3 : 1); i++) {
        snprintf(path, sizeof path, "%s%s%s", s->path,
                 s->certificate ? "/" : "", s->certificate ? files[i] : "");
        if (stat(path, &st) == 0) {
            out->file[i].changed = st.st_ctim;
            out->file[i].inode = st.st_ino;
            out->file[i].size = st.st_size;
        }
    }
}

static int load(struct secrets *s, char *why, size_t size)
{
    SSL_CTX *fresh[2] = {NULL, NULL};
    int64_t expires = 0;
    int rv;

    look_at(s, &s->look);
    rv = s->certificate ? load_certificate(s, fresh, &expires, why, size)
                        : load_keys(s, fresh, why, size);
    if (rv == 0 && (fresh[0] == NULL || fresh[1] == NULL)) {
        snprintf(why, size, "out of memory");
        rv = -ENOMEM;
    }
    if (rv != 0) {
        SSL_CTX_free(fresh[0]);
        SSL_CTX_free(fresh[1]);
        return rv;
    }
    SSL_CTX_free(s->dial);
    SSL_CTX_free(s->accept);
    s->dial = fresh[0];
    s->accept = fresh[1];
    s->expires = expires;
    s->said = 0;
    return 0;
}

int secrets_open(const struct secrets_options *options, struct secrets **out,
                 char *why, size_t size)
{
    struct secrets *s = calloc(1, sizeof *s);
    int rv = -ENOMEM;

    if (options->secret_file != NULL && options->tls_dir != NULL) {
        snprintf(
            why, size,
            "-secret-file and -tls-dir exclude each other: use one of them");
        free(s);
        return -EINVAL;
    }
    if (s != NULL) {
        s->certificate = options->tls_dir != NULL;
        s->plain = options->plain;
        snprintf(s->path, sizeof s->path, "%s",
                 s->certificate ? options->tls_dir : options->secret_file);
        rv = load(s, why, size);
    }
    if (rv != 0) {
        secrets_close(s);
        return rv;
    }
    *out = s;
    return 0;
}

/* Takes `ctx`. A source has many connections, so each holds buffers only while
 * it uses them, and both sides prefer the fastest key exchange. */
static int open_with(SSL_CTX *ctx, bool dials, struct secrets **out)
{
    struct secrets *s = ctx == NULL ? NULL : calloc(1, sizeof *s);

    if (s == NULL) {
        SSL_CTX_free(ctx);
        return -ENOMEM;
    }
    SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS);
    (void)SSL_CTX_set1_groups_list(ctx, "X25519:P-256");
    *(dials ? &s->dial : &s->accept) = ctx;
    *out = s;
    return 0;
}

int secrets_open_key(const struct key *key, struct secrets **out)
{
    struct keys keys = {.of = {*key}, .n = 1};
    int rv = open_with(context_with_keys(&keys, true), true, out);

    OPENSSL_cleanse(&keys, sizeof keys);
    return rv;
}

int secrets_open_table(secrets_find_cb find, void *data, struct secrets **out)
{
    int rv = open_with(new_context(false), false, out);

    if (rv == 0) {
        (*out)->find = find;
        (*out)->find_data = data;
        SSL_CTX_set_app_data((*out)->accept, *out);
        SSL_CTX_set_psk_find_session_callback((*out)->accept, find_in_table);
    }
    return rv;
}

void secrets_close(struct secrets *s)
{
    if (s != NULL) {
        SSL_CTX_free(s->dial);
        SSL_CTX_free(s->accept);
        free(s);
    }
}

static void warn_of_the_end(struct secrets *s, time_t now)
{
    int64_t left = secrets_expire_s(s);

    if (left < WARN_S && now - s->warned >= WARN_AGAIN_S) {
        s->warned = now;
        log_warn("certificate_ends",
                 "file=%s/node.crt days=%" PRId64
                 " why=\"this certificate or one of its CAs expires, and then "
                 "no peer can connect. Replace node.crt or ca.crt; the node "
                 "reloads them\"",
                 s->path, left / 86400);
    }
}

void secrets_look(struct secrets *s)
{
    time_t now = time(NULL);
    char why[PATH_MAX + 512];
    struct look look;

    warn_of_the_end(s, now);
    look_at(s, &look);
    if (memcmp(&look, &s->look, sizeof look) == 0 &&
        (s->said == 0 || now - s->said < SAY_AGAIN_S)) {
        return;
    }
    if (load(s, why, sizeof why) == 0) {
        log_info("secrets_read", "file=%s", s->path);
    } else {
        s->said = now;
        log_error("secrets_kept",
                  "why=\"%s; the node keeps using the previous files\"", why);
    }
}

/* ---- what is asked for --------------------------------------------------- */

bool secrets_take_plain(const struct secrets *s)
{
    return s->plain;
}

const char *secrets_kind(const struct secrets *s)
{
    return s->certificate ? "certificate" : "psk";
}

int64_t secrets_expire_s(const struct secrets *s)
{
    return s->expires == 0 ? INT64_MAX : s->expires - time(NULL);
}

struct ssl_ctx_st *secrets_context(const struct secrets *s, bool dials)
{
    return dials ? s->dial : s->accept;
}

int secrets_make(char out[SECRET_CHARS + 1])
{
    unsigned char random[SECRET_CHARS / 2];

    if (RAND_bytes(random, sizeof random) != 1) {
        return ERR_IO;
    }
    for (unsigned i = 0; i < sizeof random; i++) {
        snprintf(out + (size_t)2 * i, 3, "%02x", random[i]);
    }
    OPENSSL_cleanse(random, sizeof random);
    return 0;
}
