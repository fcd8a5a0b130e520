/* An old peer would accept this node's votes and entries, and then stop at the
 * first entry that it cannot read. One node that is upgraded by mistake could
 * thus stop a whole cluster, so the two must exchange nothing but versions.
 *
 * The hello tells apart three kinds of peer:
 *
 * 1. With WIRE_VERSION_CHECKED, the peer is newer than 1.2.
 * 2. Without FEATURE_EXTENSION, it is older than 0.9.0, and is refused.
 * 3. Any other peer is accepted, but only its MESSAGE_VERSION is read. If that
 *    is too old, the connection is closed, and the next hello is refused.
 *
 * A peer of the third kind sends its version each second to the nodes whose
 * version it lacks, and an empty MESSAGE_VERSION makes it forget this node's.
 * The verdict lasts until the peer restarts. */
#include "consensus/peer_version.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "consensus/groups_internal.h"
#include "wire/features.h"
#include "wire/node_message.h"

static void judge_hello(struct peer_version *v, const struct hello *peer)
{
    if (peer->version_max >= WIRE_VERSION_CHECKED) {
        *v = (struct peer_version){peer->starts, VERSION_SUPPORTED, ""};
    } else if ((peer->features & FEATURE_EXTENSION) == 0) {
        *v = (struct peer_version){peer->starts, VERSION_TOO_OLD,
                                   "0.5.0 or earlier"};
    } else if (v->starts != peer->starts) {
        *v = (struct peer_version){peer->starts, VERSION_UNKNOWN, ""};
    }
}

/* The hello of a second process must not change the verdict of a connection. */
bool peer_version_accept(struct member *m, const struct hello *peer, char *why,
                         size_t size)
{
    struct peer_version v = m->version;

    judge_hello(&v, peer);
    if (!m->up) {
        m->version = v;
    }
    if (v.verdict == VERSION_TOO_OLD) {
        snprintf(why, size,
                 "node %" PRIu64 " runs version %s, and node %" PRIu64
                 " needs " VERSION_OLDEST_PEER " or later. " VERSION_REMEDY,
                 m->id, v.text, m->all->options.node_id);
    }
    return v.verdict != VERSION_TOO_OLD;
}

void peer_version_up(struct member *m, const struct hello *peer)
{
    judge_hello(&m->version, peer);
}

static void send_version(const struct member *m, const char *text)
{
    (void)transport_send(m->all->transport, m->id, MESSAGE_VERSION, 0, text,
                         strlen(text));
}

void peer_version_ask(struct member *m)
{
    send_version(m, "");
}

void peer_version_receive(struct member *m, const struct packet *p)
{
    struct peer_version *v = &m->version;
    char text[VERSION_MAX + 1];

    if (p->kind != MESSAGE_VERSION || p->len == 0 || p->len > VERSION_MAX) {
        return;
    }
    snprintf(text, sizeof text, "%.*s", (int)p->len, (const char *)p->payload);
    text[strspn(text, "0123456789.")] = '\0';
    if (version_is_too_old(text)) {
        v->verdict = VERSION_TOO_OLD;
        memcpy(v->text, text, sizeof text);
        transport_drop(m->all->transport, m->id);
    } else {
        v->verdict = VERSION_SUPPORTED;
        send_version(m, version_text);
    }
}

bool groups_is_too_old(const struct groups *g, uint64_t id)
{
    const struct member *m = groups_peek_member(g, id);

    return m != NULL && m->version.verdict == VERSION_TOO_OLD;
}
