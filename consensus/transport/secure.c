#include "consensus/transport/secure.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/err.h"
#include "consensus/transport/secret_file.h"

#define RECORD_BYTES 16384 /* the most that one read can give */

/* OpenSSL reads from `from` and writes to `send` of the call under way. */
struct secure {
    SSL *ssl;
    const unsigned char *from;
    size_t left;
    struct buf *send;
    bool dials, up, psk;
    char key_name[SECRET_NAME_CHARS + 1];
    uint64_t records, records_max; /* These count since the last renewal. */
};

/* ---- OpenSSL's side of the bytes ----------------------------------------- */

static int take(BIO *bio, char *out, size_t size, size_t *n)
{
    struct secure *s = BIO_get_data(bio);

    BIO_clear_retry_flags(bio);
    if (s->left == 0) {
        BIO_set_retry_read(bio);
        return 0;
    }
    *n = size < s->left ? size : s->left;
    memcpy(out, s->from, *n);
    s->from += *n;
    s->left -= *n;
    return 1;
}

static int give(BIO *bio, const char *bytes, size_t size, size_t *n)
{
    struct secure *s = BIO_get_data(bio);

    BIO_clear_retry_flags(bio);
    *n = size;
    return buf_append(s->send, bytes, size) == 0;
}

static long control(BIO *bio, int command, long number, void *ptr)
{
    (void)bio, (void)number, (void)ptr;
    return command == BIO_CTRL_FLUSH;
}

static BIO_METHOD *ends_method;

static void make_ends(void)
{
    ends_method =
        BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "marmot peer");
    if (ends_method != NULL) {
        BIO_meth_set_read_ex(ends_method, take);
        BIO_meth_set_write_ex(ends_method, give);
        BIO_meth_set_ctrl(ends_method, control);
    }
}

/* Made once and kept. The thread that serves followers uses it too. */
static const BIO_METHOD *ends(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, make_ends);
    return ends_method;
}

struct secure *secure_new(const struct secrets *secrets, bool dials)
{
    struct secure *s = calloc(1, sizeof *s);
    const BIO_METHOD *method = ends();
    BIO *bio = method == NULL ? NULL : BIO_new(method);

    if (s != NULL) {
        s->ssl = SSL_new(secrets_context(secrets, dials));
        s->dials = dials;
        s->records_max = SECURE_RECORDS_PER_KEY;
        s->psk = secrets_kind(secrets)[0] == 'p';
    }
    if (s == NULL || s->ssl == NULL || bio == NULL) {
        BIO_free(bio);
        secure_free(s);
        return NULL;
    }
    BIO_set_data(bio, s);
    BIO_set_init(bio, 1);
    SSL_set_bio(s->ssl, bio, bio);
    SSL_set_app_data(s->ssl, s->key_name);
    if (dials) {
        SSL_set_connect_state(s->ssl);
    } else {
        SSL_set_accept_state(s->ssl);
    }
    return s;
}

void secure_free(struct secure *s)
{
    if (s != NULL) {
        SSL_free(s->ssl);
        free(s);
    }
}

void secure_limit_records(struct secure *s, uint64_t records)
{
    s->records_max = records;
}

bool secure_is_up(const struct secure *s)
{
    return s->up;
}

const char *secure_key_name(const struct secure *s)
{
    return s->key_name;
}

bool secure_begins(const unsigned char first[3])
{
    return first[0] == SSL3_RT_HANDSHAKE && first[1] == SSL3_VERSION_MAJOR &&
           (first[2] == 1 || first[2] == 3);
}

const char *secure_is_wanted(const unsigned char *first, size_t len)
{
    bool tls = len >= 3 && first[1] == SSL3_VERSION_MAJOR &&
               (first[0] == SSL3_RT_ALERT || first[0] == SSL3_RT_HANDSHAKE);

    return tls ? "it uses TLS: start this node with the same -secret-file or "
                 "-tls-dir"
               : NULL;
}

/* ---- what went wrong ----------------------------------------------------- */

static const char *about_certificates(const struct secure *s, int reason,
                                      const char *text)
{
    long verified = SSL_get_verify_result(s->ssl);

    if (reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE) {
        return "it has no certificate";
    }
    return verified != X509_V_OK ? X509_verify_cert_error_string(verified)
                                 : text;
}

/* OpenSSL says nothing to somebody who speaks no TLS; a node that does not can
 * tell by these what is wanted. */
static const unsigned char wrong_protocol[] = {SSL3_RT_ALERT, 3, 3, 0, 2,
                                               SSL3_AL_FATAL, 70};

static int fail(const struct secure *s, char *why, size_t size)
{
    unsigned long code = ERR_peek_last_error();
    int reason = ERR_GET_REASON(code);
    const char *text = ERR_reason_error_string(code);

    text = text == NULL ? "it ended" : text;
    if (reason == SSL_R_WRONG_VERSION_NUMBER || reason == SSL_R_HTTP_REQUEST ||
        reason == SSL_R_UNSUPPORTED_PROTOCOL) {
        buf_append(s->send, wrong_protocol, sizeof wrong_protocol);
        snprintf(why, size,
                 "it does not authenticate: start it with %s as well",
                 s->psk ? "the -secret-file" : "-tls-dir");
    } else if (s->psk && !s->up) {
        snprintf(why, size, "it has another secret, or none (%s)", text);
    } else if (reason >= SSL_AD_REASON_OFFSET) {
        snprintf(why, size, "it rejects our certificate: %s", text);
    } else {
        snprintf(why, size, "its certificate is invalid: %s",
                 about_certificates(s, reason, text));
    }
    return ERR_MISMATCH;
}

/* ---- bytes --------------------------------------------------------------- */

/* 0: go on; 1: more bytes are needed; < 0. */
static int judge(const struct secure *s, int rv, char *why, size_t size)
{
    int error = SSL_get_error(s->ssl, rv);

    if (error == SSL_ERROR_WANT_READ) {
        return 1;
    }
    if (error == SSL_ERROR_ZERO_RETURN) {
        snprintf(why, size, "closed by the other side");
        return ERR_CLOSED;
    }
    if (s->send->err != 0) {
        snprintf(why, size, "%s", err_str(s->send->err));
        return s->send->err;
    }
    return fail(s, why, size);
}

static int shake_hands(struct secure *s, char *why, size_t size)
{
    int rv = SSL_do_handshake(s->ssl);

    s->up = rv == 1;
    return s->up ? 0 : judge(s, rv, why, size);
}

static int read_all(struct secure *s, struct buf *said, char *why, size_t size)
{
    for (;;) {
        uint8_t *room = buf_room(said, RECORD_BYTES);
        int n;
        if (room == NULL) {
            snprintf(why, size, "%s", err_str(said->err));
            return said->err;
        }
        n = SSL_read(s->ssl, room, RECORD_BYTES);
        if (n <= 0) {
            return judge(s, n, why, size);
        }
        buf_added(said, (size_t)n);
        s->records++;
        if (s->left == 0 && SSL_has_pending(s->ssl) == 0) {
            return 0; /* as it would say itself, at the price of a record */
        }
    }
}

int secure_receive(struct secure *s, const void *bytes, size_t len,
                   struct buf *said, struct buf *send, char *why, size_t size)
{
    int rv = 0;

    if (ERR_peek_error() != 0) { /* to look costs less than to clear */
        ERR_clear_error();
    }
    s->from = bytes;
    s->left = len;
    s->send = send;
    if (!s->up) {
        rv = shake_hands(s, why, size);
    }
    if (rv == 0) {
        rv = read_all(s, said, why, size);
    }
    return rv < 0 ? rv : 0;
}

/* The update leaves with the next write. It asks the peer to renew its key too.
 * A node sends at least a ping every 100 ms, so this check comes soon enough
 * for received records. */
static bool renew_keys_if_due(struct secure *s)
{
    if (s->records < s->records_max) {
        return true;
    }
    s->records = 0;
    return SSL_key_update(s->ssl, SSL_KEY_UPDATE_REQUESTED) == 1;
}

int secure_send(struct secure *s, const void *bytes, size_t len,
                struct buf *send)
{
    size_t n = 0;

    s->left = 0;
    s->send = send;
    if (len > 0 &&
        (!renew_keys_if_due(s) || SSL_write_ex(s->ssl, bytes, len, &n) != 1)) {
        return send->err != 0 ? send->err : ERR_IO;
    }
    s->records += (len + RECORD_BYTES - 1) / RECORD_BYTES;
    return 0;
}
