/* The value of -forward: [IP:]PORT:PROGRAM_PORT. */
#ifndef BASE_FORWARD_PORTS_H
#define BASE_FORWARD_PORTS_H

#include <netinet/in.h>
#include <stdint.h>

#define FORWARD_PORTS_USAGE                                                  \
    "-forward needs -singleton and two different ports, as in 8080:8000 or " \
    "10.0.0.5:8080:8000. Clients use the first, and the program the second"

struct endpoint {
    char ip[INET6_ADDRSTRLEN]; /* It is numeric and without brackets, or "". */
    uint16_t port;             /* It is 0 if there is no endpoint. */
};

struct forward_ports {
    struct endpoint listen; /* An empty IP means all addresses. */
    uint16_t program;
};

bool forward_ports_parse(const char *text, struct forward_ports *out);

/* Returns true if `text` is an IPv4 or IPv6 address. */
bool endpoint_ip_valid(const char *text);
/* Returns true if `ip` stands for all addresses of a host. */
bool endpoint_ip_is_any(const char *ip);

#endif
