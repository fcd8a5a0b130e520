/* The value of -check: an HTTP URL, [IP:]PORT, or the path of a Unix socket. */
#ifndef HOSTING_CONTRACT_CHECK_TARGET_H
#define HOSTING_CONTRACT_CHECK_TARGET_H

#include "base/forward_ports.h"

#define CHECK_TARGET_USAGE                                                    \
    "-check must be a URL such as http://localhost:8000/health, a TCP port, " \
    "or the absolute path of a Unix socket. For HTTPS, give the port"

/* A zeroed one is no check. */
struct check_target {
    char text[512];      /* This is the value of the flag. */
    struct endpoint tcp; /* An empty IP is this host. Port 0 is a socket. */
    char request[640];   /* It is "" if a connection suffices. */
};

/* A host name in a URL is only sent in the request, which goes to this host. */
bool check_target_parse(const char *text, struct check_target *out);

#endif
