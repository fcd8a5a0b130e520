#include "hosting/contract/check_target.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>

#define SCHEME "http://"
#define HTTP_PORT 80
#define HOST_BYTES 256

static bool parse_port(const char *text, uint16_t *out)
{
    unsigned long port = strtoul(text, NULL, 10);

    *out = (uint16_t)port;
    return text[strspn(text, "0123456789")] == '\0' && port >= 1 &&
           port <= UINT16_MAX;
}

/* Splits HOST[:PORT] in place, and leaves out->port as it is without a port. */
static bool parse_authority(char *host, struct endpoint *out)
{
    bool bracketed = host[0] == '[';
    char *end = strchrnul(host, bracketed ? ']' : ':');
    const char *port = end + (*end == ']');

    if ((bracketed && *end != ']') ||
        (*port != '\0' &&
         (*port != ':' || !parse_port(port + 1, &out->port)))) {
        return false;
    }
    *end = '\0';
    host += bracketed;
    if (endpoint_ip_valid(host)) {
        snprintf(out->ip, sizeof out->ip, "%.45s", host);
        return true;
    }
    return !bracketed && host[0] != '\0' && strpbrk(host, "@?#") == NULL;
}

static bool parse_url(const char *rest, struct check_target *t)
{
    int len = (int)strcspn(rest, "/");
    char host[HOST_BYTES];

    for (const char *at = rest; *at != '\0'; at++) {
        if ((unsigned char)*at <= ' ') {
            return false;
        }
    }
    snprintf(t->request, sizeof t->request,
             "GET %s HTTP/1.1\r\nHost: %.*s\r\nUser-Agent: marmot-check\r\n"
             "Connection: close\r\n\r\n",
             rest[len] != '\0' ? rest + len : "/", len, rest);
    t->tcp.port = HTTP_PORT;
    return snprintf(host, sizeof host, "%.*s", len, rest) < (int)sizeof host &&
           parse_authority(host, &t->tcp);
}

static bool parse_address(const char *text, struct endpoint *out)
{
    char host[HOST_BYTES];

    return snprintf(host, sizeof host, "%s", text) < (int)sizeof host &&
           parse_authority(host, out) && out->port != 0 &&
           (out->ip[0] != '\0' || strcmp(host, "localhost") == 0);
}

bool check_target_parse(const char *text, struct check_target *out)
{
    struct check_target t = {.text = ""};
    bool valid;

    if (snprintf(t.text, sizeof t.text, "%s", text) >= (int)sizeof t.text) {
        return false;
    }
    if (text[0] == '/') {
        valid = strlen(text) < sizeof((struct sockaddr_un){0}.sun_path);
    } else if (strncmp(text, SCHEME, strlen(SCHEME)) == 0) {
        valid = parse_url(text + strlen(SCHEME), &t);
    } else if (strchr(text, ':') != NULL) {
        valid = parse_address(text, &t.tcp);
    } else {
        valid = parse_port(text, &t.tcp.port);
    }
    if (valid) {
        *out = t;
    }
    return valid;
}
