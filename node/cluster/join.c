/* -join: a node asks any member to be taken into the cluster, before it starts.
 *
 * It comes with the id of the store that it is going to have, written down
 * first, so that a crash at any point is continued by the same question. It
 * asks again until the registry has it; then it knows whom to connect to, and
 * that is written down as well: from now on the others may need its vote to be
 * able to answer. */
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/new_file.h"
#include "node/cluster/join.h"
#include "node/cluster/roster.h"
#include "node/cluster/survey.h"
#include "node/cluster/waiting.h"

#define PATIENCE_MS 3000u
#define AGAIN_MS 300u
#define SAY_EVERY 20u /* rounds */

/* If the members answer differently, the highest value counts. */
enum reply {
    REPLY_NONE,
    REPLY_FAILED,
    REPLY_REFUSED,
    REPLY_AGAIN,
    REPLY_JOINED
};

struct joiner {
    struct survey survey;
    struct member_info self;
    enum reply reply;   /* This is the best of the current round. */
    char why[TEXT_MAX]; /* It describes that reply. */
    struct join_answer answer;
};

/* ---- asking the members -------------------------------------------------- */

static void on_ask(struct survey *s, struct conn *conn, unsigned place)
{
    const struct joiner *j = s->data;
    size_t begin = packet_begin(&conn->out, PACKET_JOIN, 0);

    (void)place;
    join_ask_encode(&j->self, &conn->out);
    packet_end(&conn->out, begin);
    conn_queued(conn);
}

static void on_answered(struct survey *s, struct conn *conn,
                        const struct packet *p)
{
    struct joiner *j = s->data;
    enum reply reply = p->kind == PACKET_REFUSED ? REPLY_REFUSED : REPLY_NONE;

    (void)conn;
    if (p->kind == PACKET_JOINED && p->len == 0) {
        reply = REPLY_AGAIN;
    } else if (p->kind == PACKET_JOINED &&
               join_answer_decode(p->payload, p->len, &j->answer) == 0) {
        reply = REPLY_JOINED;
        survey_stop(s);
    }
    if (reply > j->reply) {
        j->reply = reply;
        survey_describe(p, j->why, sizeof j->why);
    }
}

/* Only a failed authentication tells the operator more than silence does. */
static void on_failed(struct survey *s, struct conn *conn, int code,
                      const char *why)
{
    struct joiner *j = s->data;

    (void)conn;
    if (code == ERR_MISMATCH && j->reply <= REPLY_FAILED) {
        j->reply = REPLY_FAILED;
        snprintf(j->why, sizeof j->why, "%s", why);
    }
}

static void on_round_ended(struct survey *s)
{
    struct joiner *j = s->data;
    const char *reason =
        j->reply == REPLY_NONE ? "none of the nodes in -join answers" : j->why;

    if (j->reply == REPLY_REFUSED) {
        survey_stop(s);
        return;
    }
    waiting_report(reason, j->reply == REPLY_AGAIN ? "" : s->names,
                   j->reply == REPLY_AGAIN);
    if (s->round % SAY_EVERY == (j->reply == REPLY_FAILED ? 1 : 0)) {
        log_warn("joining", "node=%" PRIu64 " why=\"%s\"", j->self.id, reason);
    }
    j->reply = REPLY_NONE;
    survey_again(s, AGAIN_MS);
}

static const struct survey_events events = {.ask = on_ask,
                                            .answered = on_answered,
                                            .failed = on_failed,
                                            .round_ended = on_round_ended};

/* ---- until it is done ---------------------------------------------------- */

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
    rv = r->joining ? 0 : roster_check_no_store(o->raft_path, why, size);
    if (rv != 0) {
        return rv;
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

int join_cluster(const struct options *o, struct roster *r, char *why,
                 size_t size)
{
    struct secrets_options with = options_secrets(o);
    static struct joiner j;
    int rv = prepare(o, r, why, size);

    j = (struct joiner){
        .survey = {.events = &events,
                   .data = &j,
                   .names = o->join,
                   .insecure = o->insecure,
                   .patience_ms = PATIENCE_MS,
                   .plain_fallback = true},
        .self = {.id = o->node_id, .replica = o->replica, .store = r->store}};
    if (rv == 0 && (with.secret_file != NULL || with.tls_dir != NULL)) {
        rv = secrets_open(&with, &j.survey.secrets, why, size);
    }
    if (rv != 0) {
        return rv;
    }
    snprintf(j.self.address, sizeof j.self.address, "%s", o->advertise);
    log_info("joining", "node=%" PRIu64 " via=%s", o->node_id, o->join);
    survey_open(&j.survey);
    survey_run(&j.survey);
    survey_close(&j.survey);
    secrets_close(j.survey.secrets);
    if (j.reply != REPLY_JOINED) {
        snprintf(why, size, "%s", j.why);
        return ERR_MISMATCH;
    }
    FAILPOINT("join.answered");
    take(r, &j.answer);
    return save(o, r, why, size);
}
