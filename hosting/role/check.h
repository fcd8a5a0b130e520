/* Repeats the check of -check without blocking. */
#ifndef HOSTING_ROLE_CHECK_H
#define HOSTING_ROLE_CHECK_H

#include <poll.h>

#include "hosting/contract/check_target.h"

struct check_result {
    bool passed;       /* The last attempt has passed. */
    bool has_passed;   /* One has passed since the last check_repeat(). */
    bool unavailable;  /* The last attempt got the status 503. */
    unsigned failures; /* This many attempts in a row have failed. */
    char why[96];      /* The last one has failed for this reason. */
};

struct check {
    const struct check_target *target; /* It is borrowed. */
    struct check_result result;
    int fd; /* This is the connection of the present attempt, or -1. */
    enum {
        CHECK_CONNECTING,
        CHECK_HOLDING,  /* A proxy may still close the connection. */
        CHECK_READING,  /* The status of an answer is incomplete. */
        CHECK_SKIPPING, /* That was an interim answer, whose headers follow. */
        CHECK_DRAINING
    } phase;
    bool has_proxy;    /* A container engine may accept the connection. */
    bool tries_ipv6;   /* A program may listen on either loopback address. */
    bool tried_both;   /* The attempt has come to its second address. */
    bool was_refused;  /* The previous attempt got no connection. */
    uint64_t began_us; /* The last attempt began at this time. */
    uint64_t next_us;
    char answer[sizeof "HTTP/1.1 200"];
    size_t answer_len; /* While skipping, this is the length of the line. */
};

void check_init(struct check *c, const struct check_target *target,
                bool has_proxy);

/* Cancels the present attempt, and makes the next one due. */
void check_repeat(struct check *c);
/* Does the same, and forgets the result. */
void check_reset(struct check *c);

/* Continues an attempt, or begins one that is due. Call it at least every
 * 100 ms, and when check_descriptor() is ready. */
void check_step(struct check *c, uint64_t now_us);
struct pollfd check_descriptor(const struct check *c);

#endif
