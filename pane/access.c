#include "pane/access.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "base/auth_key.h"
#include "base/err.h"
#include "base/limits.h"

#define CREDENTIALS_MAX 1024 /* user:password, decoded */

static bool is_set(const char *text)
{
    return text != NULL && text[0] != '\0';
}

/* ---- the key ------------------------------------------------------------- */

bool access_equal(const char *given, size_t len, const char *expected)
{
    size_t expected_len = strlen(expected);
    volatile unsigned char difference = len != expected_len;

    /* One byte of `expected` is there in any case: its end. */
    for (size_t i = 0; i < len; i++) {
        difference |=
            (unsigned char)(given[i] ^ expected[i % (expected_len + 1)]);
    }
    return difference == 0;
}

/* OpenSSL decodes only whole groups of four digits, so zeros fill the last. */
int access_base64(const char *text, char *out, size_t size)
{
    size_t digits = strcspn(text, "="), len = digits * 3 / 4;

    if (text[digits + strspn(text + digits, "=")] != '\0') {
        return ERR_CORRUPT;
    }
    if (len > size) {
        return ERR_TOO_BIG;
    }
    for (size_t i = 0, n = 0; i < digits; i += 4, n += 3) {
        unsigned char group[] = "AAAA", bytes[3];

        memcpy(group, text + i, MIN(4, digits - i));
        if (EVP_DecodeBlock(bytes, group, 4) != 3) {
            return ERR_CORRUPT;
        }
        memcpy(out + n, bytes, MIN(3, len - n));
    }
    return (int)len;
}

/* Basic credentials: `key` is user:password, or, when it is a header of another
 * kind, the password of any user. A browser knows no other way to bring it. */
static bool basic_matches(const char *encoded, const char *key)
{
    char given[CREDENTIALS_MAX];
    int len = access_base64(encoded, given, sizeof given);
    const char *colon;

    if (len < 0) {
        return false;
    }
    if (!auth_key_is_header(key)) {
        return access_equal(given, (size_t)len, key);
    }
    colon = memchr(given, ':', (size_t)len);
    return colon != NULL &&
           access_equal(colon + 1, (size_t)(given + len - colon - 1), key);
}

static bool is_basic(const char *authorization)
{
    return strncasecmp(authorization, "Basic ", 6) == 0;
}

bool access_has_key(const struct access *a, const struct access_request *r)
{
    const char *given = r->authorization, *key = a->key;

    if (r->key != NULL && access_equal(r->key, strlen(r->key), key)) {
        return true;
    }
    if (given == NULL) {
        return false;
    }
    if (auth_key_is_header(key) && access_equal(given, strlen(given), key)) {
        return true;
    }
    return is_basic(given) && basic_matches(given + 6, key);
}

/* A browser adds the name and password that it was once given to whatever a
 * page asks for, an image included. No page can add another header to that. */
static bool page_could_ask(const struct access_request *r, const char *key)
{
    return r->changes && r->by_get &&
           (r->key == NULL || !access_equal(r->key, strlen(r->key), key)) &&
           (r->authorization == NULL || is_basic(r->authorization));
}

/* ---- where it comes from ------------------------------------------------- */

static bool is_loopback(const struct sockaddr *address)
{
    const struct sockaddr_in *v4 = (const void *)address;
    const struct sockaddr_in6 *v6 = (const void *)address;

    if (address == NULL) {
        return false;
    }
    if (address->sa_family == AF_INET) {
        return ntohl(v4->sin_addr.s_addr) >> 24 == 127;
    }
    return address->sa_family == AF_INET6 &&
           (IN6_IS_ADDR_LOOPBACK(&v6->sin6_addr) ||
            (IN6_IS_ADDR_V4MAPPED(&v6->sin6_addr) &&
             v6->sin6_addr.s6_addr[12] == 127));
}

/* The host of `host:port`, `host`, `[v6]:port`; false when it is none. */
static bool host_part(const char *text, char out[ADDRESS_MAX])
{
    const char *end;
    size_t len;

    if (text[0] == '[') {
        text++;
        end = strchr(text, ']');
        if (end == NULL || (end[1] != '\0' && end[1] != ':')) {
            return false;
        }
    } else {
        end = text + strcspn(text, ":");
    }
    len = (size_t)(end - text);
    if (len == 0 || len >= ADDRESS_MAX) {
        return false;
    }
    memcpy(out, text, len);
    out[len] = '\0';
    return true;
}

/* Only a name can be made to point here by somebody else: a number cannot, and
 * localhost and the name we were told to listen at are ours. */
static bool host_is_ours(const struct access *a, const char *header)
{
    char host[ADDRESS_MAX];
    struct in6_addr number;

    return host_part(header, host) &&
           (inet_pton(AF_INET, host, &number) == 1 ||
            inet_pton(AF_INET6, host, &number) == 1 ||
            strcasecmp(host, "localhost") == 0 ||
            (is_set(a->bind_host) && strcasecmp(host, a->bind_host) == 0));
}

/* `scheme://host:port` of the page that asks, against our own. */
static bool same_origin(const struct access_request *r)
{
    const char *site = r->fetch_site;
    const char *at;

    if (site != NULL && strcmp(site, "same-origin") != 0 &&
        strcmp(site, "none") != 0) {
        return false;
    }
    if (r->origin == NULL) {
        return true; /* no browser, which always says */
    }
    at = strstr(r->origin, "://");
    return at != NULL && r->host != NULL && strcasecmp(at + 3, r->host) == 0;
}

enum access_verdict access_check(const struct access *a,
                                 const struct access_request *r)
{
    if (!a->is_auth_key && !is_loopback(r->client)) {
        return ACCESS_NOT_LOOPBACK;
    }
    if (!a->is_auth_key && r->host != NULL && !host_is_ours(a, r->host)) {
        return ACCESS_BAD_HOST;
    }
    if ((a->is_auth_key || r->guarded) && !access_has_key(a, r)) {
        return a->is_auth_key ? ACCESS_NO_KEY : ACCESS_NO_FILE_KEY;
    }
    if (page_could_ask(r, a->key)) {
        return ACCESS_BY_GET;
    }
    return r->changes && !same_origin(r) ? ACCESS_BAD_ORIGIN : ACCESS_SERVED;
}

const char *access_text(enum access_verdict verdict)
{
    switch (verdict) {
    case ACCESS_NO_KEY:
        return "the Authorization header is missing or not the AUTH_KEY of "
               "this node";
    case ACCESS_NOT_LOOPBACK:
        return "this node serves only its own host. Start it with AUTH_KEY in "
               "its environment, or use -bind-monitor for health and metrics";
    case ACCESS_BAD_HOST:
        return "the Host header is a name that is not this node's: use its "
               "address, or the name in -bind-pane";
    case ACCESS_BAD_ORIGIN:
        return "a page of another site may not request changes";
    case ACCESS_NO_FILE_KEY:
        return "this request needs the node's key";
    case ACCESS_MONITOR_ONLY:
        return "this address serves only /health and /metrics: use the "
               "address of -bind-pane for anything else";
    case ACCESS_BY_GET:
        return "a change by GET needs the key in the header X-Marmot-Key. "
               "Send that header, or use POST";
    default:
        return "";
    }
}
