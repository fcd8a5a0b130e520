/* -join: a node asks any member to be taken into the cluster, before it starts.
 *
 * It comes with the id of the store that it is going to have, written down
 * first, so that a crash at any point is continued by the same question. It
 * asks again until the registry has it; then it knows whom to connect to, and
 * that is written down as well: from now on the others may need its vote to be
 * able to answer. */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/new_file.h"
#include "consensus/transport/address.h"
#include "consensus/transport/secure.h"
#include "node/cluster/join.h"
#include "node/cluster/waiting.h"
#include "node/node.h"
#include "wire/packet.h"

#define PATIENCE_S 3
#define AGAIN_US 300000u
#define SAY_EVERY 20u /* rounds */

enum reply { REPLY_JOINED, REPLY_AGAIN, REPLY_REFUSED, REPLY_NONE };

/* ---- one question -------------------------------------------------------- */

static int connect_to(const char *address)
{
    struct sockaddr_storage at[ADDRESS_FOUND_MAX];
    struct timeval patience = {.tv_sec = PATIENCE_S};
    struct address parsed;
    unsigned n = 0;
    int fd = -1;

    if (address_parse(address, &parsed) != 0 ||
        address_resolve(&parsed, at, &n) != 0) {
        return -1;
    }
    for (unsigned i = 0; i < n && fd < 0; i++) {
        socklen_t len = at[i].ss_family == AF_INET6
                            ? sizeof(struct sockaddr_in6)
                            : sizeof(struct sockaddr_in);
        fd = socket(at[i].ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (fd >= 0) {
            setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
            setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
            if (connect(fd, (struct sockaddr *)&at[i], len) != 0) {
                close(fd);
                fd = -1;
            }
        }
    }
    return fd;
}

/* A connection that waits for what it wants. */
struct line {
    int fd;
    struct secure *secure; /* NULL: plain */
    struct buf said;       /* by the other side, not used yet */
    char why[256];         /* it has not proved that it is a peer; or empty */
};

static bool send_all(const struct line *l, const struct buf *out)
{
    for (size_t done = 0; done < out->len;) {
        ssize_t n =
            send(l->fd, out->data + done, out->len - done, MSG_NOSIGNAL);
        if (n <= 0) {
            return false;
        }
        done += (size_t)n;
    }
    return out->err == 0;
}

static bool line_send(struct line *l, const struct buf *out)
{
    struct buf sealed;
    bool ok;

    if (l->secure == NULL) {
        return send_all(l, out);
    }
    buf_init(&sealed, PACKET_BYTES_MAX);
    ok = secure_send(l->secure, out->data, out->len, &sealed) == 0 &&
         send_all(l, &sealed);
    buf_close(&sealed);
    return ok;
}

/* Take `len` bytes, and answer what TLS has to answer. */
static bool line_take(struct line *l, const uint8_t *bytes, size_t len)
{
    struct buf send;
    int rv;

    if (l->secure == NULL) {
        return buf_append(&l->said, bytes, len) == 0;
    }
    buf_init(&send, PACKET_BYTES_MAX);
    rv = secure_receive(l->secure, bytes, len, &l->said, &send, l->why,
                        sizeof l->why);
    rv = send_all(l, &send) ? rv : ERR_CLOSED;
    buf_close(&send);
    return rv == 0;
}

static bool line_read(struct line *l)
{
    uint8_t bytes[16384];
    ssize_t n = recv(l->fd, bytes, sizeof bytes, 0);

    return n > 0 && line_take(l, bytes, (size_t)n);
}

static void line_close(struct line *l)
{
    secure_free(l->secure);
    buf_close(&l->said);
    if (l->fd >= 0) {
        close(l->fd);
    }
}

/* `secrets` NULL: plain. */
static bool line_open(struct line *l, const char *address,
                      const struct secrets *secrets)
{
    bool ok;

    *l = (struct line){.fd = connect_to(address)};
    buf_init(&l->said, (size_t)2 * PACKET_BYTES_MAX);
    if (l->fd < 0 || secrets == NULL) {
        return l->fd >= 0;
    }
    l->secure = secure_new(secrets, true);
    ok = l->secure != NULL && line_take(l, NULL, 0);
    while (ok && !secure_is_up(l->secure)) {
        ok = line_read(l);
    }
    return ok;
}

static enum reply judge(const struct packet *p, struct join_answer *a,
                        char *why, size_t size)
{
    size_t len = p->len < size - 1 ? p->len : size - 1;

    if (p->kind == PACKET_REFUSED) {
        for (size_t i = 0; i < len; i++) {
            uint8_t c = p->payload[i];
            why[i] = c >= ' ' && c <= '~' ? (char)c : '?';
        }
        why[len] = '\0';
        return REPLY_REFUSED;
    }
    if (p->kind != PACKET_JOINED) {
        return REPLY_NONE;
    }
    if (p->len == 0) {
        return REPLY_AGAIN;
    }
    return join_answer_decode(p->payload, p->len, a) == 0 ? REPLY_JOINED
                                                          : REPLY_NONE;
}

static enum reply receive(struct line *l, struct join_answer *a, char *why,
                          size_t size)
{
    struct packet packet;
    size_t used;
    int rv;

    do {
        rv = packet_read(l->said.data, l->said.len, &packet, &used);
        if (rv == 0) {
            return judge(&packet, a, why, size);
        }
    } while (rv == ERR_SHORT && line_read(l));
    if (l->secure == NULL) {
        const char *wanted = secure_is_wanted(l->said.data, l->said.len);
        snprintf(l->why, sizeof l->why, "%s", wanted == NULL ? "" : wanted);
    }
    return REPLY_NONE;
}

/* NOLINTNEXTLINE(misc-no-recursion): once, without secrets */
static enum reply ask(const char *address, const struct secrets *secrets,
                      const struct member_info *self, struct join_answer *a,
                      char *why, size_t size)
{
    enum reply reply = REPLY_NONE;
    struct line line;
    struct buf out;
    size_t begin;

    buf_init(&out, PACKET_BYTES_MAX);
    begin = packet_begin(&out, PACKET_JOIN, 0);
    join_ask_encode(self, &out);
    packet_end(&out, begin);
    if (line_open(&line, address, secrets) && line_send(&line, &out)) {
        reply = receive(&line, a, why, size);
    }
    if (reply == REPLY_NONE) {
        snprintf(why, size, "%s", line.why);
    }
    line_close(&line);
    buf_close(&out);
    /* A node that has no secret yet. */
    return reply == REPLY_NONE && secrets != NULL && secrets_take_plain(secrets)
               ? ask(address, NULL, self, a, why, size)
               : reply;
}

/* One round over all that were named. */
static enum reply ask_all(const char *addresses, const struct secrets *secrets,
                          const struct member_info *self, struct join_answer *a,
                          char *why, size_t size)
{
    char copy[sizeof((struct options *)NULL)->join];
    char *rest = copy, *one;
    enum reply best = REPLY_NONE;

    snprintf(copy, sizeof copy, "%s", addresses);
    while ((one = strsep(&rest, ",")) != NULL) {
        enum reply reply =
            *one == '\0' ? REPLY_NONE : ask(one, secrets, self, a, why, size);
        if (reply < best) {
            best = reply;
        }
        if (best == REPLY_JOINED) {
            break;
        }
    }
    return best;
}

/* ---- until it is done ---------------------------------------------------- */

static bool has_store(const struct options *o)
{
    char path[PATH_MAX + 16];

    snprintf(path, sizeof path, "%s/store.db", o->raft_path);
    return access(path, F_OK) == 0;
}

static int save(const struct options *o, const struct roster *r, char *why,
                size_t size)
{
    int rv = roster_write(o->raft_path, r);

    if (rv != 0) {
        snprintf(why, size, "cannot write into %s: %s", o->raft_path,
                 err_str(rv));
    }
    return rv;
}

static int prepare(const struct options *o, struct roster *r, char *why,
                   size_t size)
{
    int rv = folder_make(o->raft_path);

    if (rv != 0) {
        snprintf(why, size, "cannot create the directory %s: %s", o->raft_path,
                 err_str(rv));
        return rv;
    }
    if (!r->joining && has_store(o)) {
        snprintf(why, size,
                 "%s has a store.db but no file named members. Restore that "
                 "file, or start with an empty -raft-path",
                 o->raft_path);
        return ERR_MISMATCH;
    }
    if (!r->joining && uuid_random(&r->store) != 0) {
        snprintf(why, size, "the kernel provides no random numbers");
        return ERR_IO;
    }
    r->joining = true;
    return save(o, r, why, size);
}

static void take(struct roster *r, const struct join_answer *a)
{
    r->cluster = a->cluster;
    r->shards = a->shards;
    r->n = a->n;
    memcpy(r->members, a->members, sizeof r->members);
}

/* Until there is an answer. */
static enum reply ask_again(const struct options *o,
                            const struct secrets *secrets,
                            const struct member_info *self,
                            struct join_answer *a, char *why, size_t size)
{
    for (unsigned round = 0;; round++) {
        const char *reason;
        enum reply reply;
        why[0] = '\0';
        reply = ask_all(o->join, secrets, self, a, why, size);
        if (reply == REPLY_JOINED || reply == REPLY_REFUSED) {
            return reply;
        }
        reason = reply == REPLY_AGAIN
                     ? "the cluster has not agreed yet. Check that a majority "
                       "of its voters is running"
                 : why[0] != '\0' ? why
                                  : "none of the nodes in -join answers";
        waiting_report(reason, reply == REPLY_NONE ? o->join : "",
                       reply == REPLY_AGAIN);
        if (round % SAY_EVERY == (why[0] != '\0' ? 0 : SAY_EVERY - 1)) {
            log_warn("joining", "node=%" PRIu64 " why=\"%s\"", o->node_id,
                     reason);
        }
        usleep(AGAIN_US);
    }
}

int join_cluster(const struct options *o, struct roster *r, char *why,
                 size_t size)
{
    struct secrets_options with = options_secrets(o);
    struct member_info self = {.id = o->node_id, .replica = o->replica};
    static struct join_answer answer;
    struct secrets *secrets = NULL;
    enum reply reply;
    int rv = prepare(o, r, why, size);

    if (rv == 0 && (with.secret_file != NULL || with.tls_dir != NULL)) {
        rv = secrets_open(&with, &secrets, why, size);
    }
    if (rv != 0) {
        return rv;
    }
    self.store = r->store;
    snprintf(self.address, sizeof self.address, "%s", o->advertise);
    log_info("joining", "node=%" PRIu64 " via=%s", o->node_id, o->join);
    reply = ask_again(o, secrets, &self, &answer, why, size);
    secrets_close(secrets);
    if (reply == REPLY_REFUSED) {
        return ERR_MISMATCH;
    }
    FAILPOINT("join.answered");
    take(r, &answer);
    return save(o, r, why, size);
}
