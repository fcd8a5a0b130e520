/* TCP ports that no other test gets, even while nothing listens on them.
 *
 * A process claims a block of ports by binding an abstract Unix socket that is
 * named after the block. Such names belong to the network namespace, as ports
 * do, and the kernel releases them when the process exits. Each block costs one
 * descriptor. tests/lib/ports.py uses the same blocks and names. */
#ifndef TESTS_PORTS_H
#define TESTS_PORTS_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

/* The blocks end below 32768, where the ports of outgoing connections begin. */
#define PORTS_FIRST 10000u
#define PORTS_PER_BLOCK 100u
#define PORTS_BLOCKS 220u

static inline bool ports_claim_block(unsigned first)
{
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    int length = snprintf(at.sun_path + 1, sizeof at.sun_path - 1,
                          "marmot-test-ports-%u", first);
    size_t size = offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)length;
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd < 0) {
        return false;
    }
    if (bind(fd, (struct sockaddr *)&at, (socklen_t)size) != 0) {
        close(fd);
        return false;
    }
    return true; /* The descriptor stays open until the process exits. */
}

/* Returns the first port of a newly claimed block, or 0 if none is left. */
static inline unsigned ports_claim_any_block(void)
{
    for (unsigned i = 0; i < PORTS_BLOCKS; i++) {
        unsigned block = ((unsigned)getpid() + i) % PORTS_BLOCKS;
        unsigned first = PORTS_FIRST + block * PORTS_PER_BLOCK;

        if (ports_claim_block(first)) {
            return first;
        }
    }
    return 0;
}

/* A program that is not a test, or a closed connection, may occupy a port. */
static inline bool ports_is_unused(unsigned port)
{
    struct sockaddr_in at = {.sin_family = AF_INET,
                             .sin_port = htons((uint16_t)port)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool unused;

    if (fd < 0) {
        return false;
    }
    unused = bind(fd, (struct sockaddr *)&at, sizeof at) == 0;
    close(fd);
    return unused;
}

/* Returns a port that belongs to the caller until the process exits, or 0 if
 * none is left. A forked child claims its own blocks. Not thread-safe. */
static inline unsigned ports_take(void)
{
    static unsigned next, end;
    static pid_t owner;

    do {
        if (next == end || owner != getpid()) {
            unsigned first = ports_claim_any_block();

            if (first == 0) {
                return 0;
            }
            next = first;
            end = first + PORTS_PER_BLOCK;
            owner = getpid();
        }
    } while (!ports_is_unused(next++));
    return next - 1;
}

#endif
