/* Keeps peers that are older than VERSION_OLDEST_PEER out of this node's
 * shards. */
#ifndef CONSENSUS_PEER_VERSION_H
#define CONSENSUS_PEER_VERSION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/version.h"
#include "wire/hello.h"
#include "wire/packet.h"

struct member;

enum version_verdict { VERSION_UNKNOWN, VERSION_SUPPORTED, VERSION_TOO_OLD };

/* Only peer_version.c changes this. */
struct peer_version {
    uint64_t starts; /* The verdict applies to this start of the peer. */
    enum version_verdict verdict;
    char text[VERSION_MAX + 1]; /* The version of a peer that is too old. */
};

/* Call this for a hello that passes all other checks. Returns false, and fills
 * `why`, if the peer is known to be too old. */
bool peer_version_accept(struct member *m, const struct hello *peer, char *why,
                         size_t size);

/* Call this when the connection is up. The peer must not take part until the
 * verdict is VERSION_SUPPORTED. */
void peer_version_up(struct member *m, const struct hello *peer);

/* Requests the version. Repeat this while the verdict is VERSION_UNKNOWN. */
void peer_version_ask(struct member *m);

/* Takes any packet while the verdict is VERSION_UNKNOWN. If the packet shows
 * that the peer is too old, this closes the connection. */
void peer_version_receive(struct member *m, const struct packet *p);

#endif
