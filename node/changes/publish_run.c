/* Starts, monitors and restarts the program that delivers events. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/backoff.h"
#include "base/log.h"
#include "changes/sinks/url.h"
#include "node/changes/capture.h"
#include "node/changes/publish.h"

#define DELAY_MIN_US 1000000u
#define DELAY_MAX_US 60000000u
/* Refused gaps of dropped databases must leave the slots to the others. */
#define DROP_DELAY_MAX_US 600000000u
/* A program may be silent for this long once its next events are deleted. */
#define AWAY_US 10000000u
#define PATIENCE_MAX_US 3600000000u

static void list_as_failed(struct publisher *p)
{
    list_remove(&p->failed);
    list_push(&publishing(p->node)->failed, &p->failed);
}

static void on_safe(void *data, uint64_t txid)
{
    struct publisher *p = data;

    publish_is_safe(p, txid);
    p->receiver->failures = 0;
    p->delay_us = p->patience_us = 0;
    p->why[0] = '\0';
    p->used_us = p->node->env.now_us(p->node);
    if (!list_empty(&p->receiver->waiting) ||
        (p->sink != NULL && sink_drains(p->sink))) {
        publish_share_soon(p);
    }
}

static void on_said(void *data, const char *why)
{
    struct publisher *p = data;

    snprintf(p->why, sizeof p->why, "%s", why);
    list_as_failed(p);
}

static void on_attempt(void *data, bool failed)
{
    if (failed) {
        publish_note_failure(data);
    } else {
        publish_note_progress(data);
    }
}

void publish_back_off(struct publisher *p)
{
    uint64_t max_us =
        publish_lacks_only_drop(p) ? DROP_DELAY_MAX_US : DELAY_MAX_US;

    p->delay_us =
        p->delay_us == 0 ? DELAY_MIN_US : backoff_delay(1, p->delay_us, max_us);
    p->not_before_us = p->node->env.now_us(p->node) + p->delay_us;
}

static void try_later(struct publisher *p, const char *why)
{
    p->leads = false;
    publish_note_failure(p);
    publish_back_off(p);
    snprintf(p->why, sizeof p->why, "%s", why);
    list_as_failed(p);
    log_warn("publish", "db=%s url=%s why=\"%s\" again_in_s=%" PRIu64, p->name,
             p->shown, why, p->delay_us / 1000000u);
}

static void free_slot(struct publisher *p)
{
    p->sink = NULL;
    p->receiver->n_open--;
    list_remove(&p->slot);
}

static void on_ended(void *data, const char *why)
{
    struct publisher *p = data;

    free_slot(p);
    try_later(p, why);
}

/* Each restart sends the receiver a gap that begins at `safe`, so only the new
 * part of the gap is counted. */
static void report_lost(struct publisher *p, uint64_t lost, const char *why)
{
    uint64_t upto = p->safe + lost;
    uint64_t from = p->lost_upto > p->safe ? p->lost_upto : p->safe;

    if (lost > 0 && upto > from) {
        p->lost += upto - from;
        p->lost_upto = upto;
        list_as_failed(p);
        log_error("changes_lost",
                  "db=%s url=%s after=%" PRIu64 " upto=%" PRIu64 " why=\"%s\"",
                  p->name, p->shown, p->safe, upto, why);
    }
}

void publish_report_abandoned(struct node *n, const struct capture *c)
{
    const struct publishing *all = publishing(n);
    char shown[PANE_SINK_TEXT];

    for (unsigned i = 0; !n->stopping && i < n->options->publish.n; i++) {
        const struct publisher *p =
            all == NULL ? NULL
                        : publish_find(n, &c->of, all->receivers[i].hash);
        uint64_t safe = p == NULL ? 0 : p->safe;
        if (safe < c->shown.last) {
            url_show(n->options->publish.list[i], shown, sizeof shown);
            log_warn("publish_abandoned",
                     "db=%s url=%s after=%" PRIu64 " upto=%" PRIu64
                     " why=\"the database was dropped or detached, and the "
                     "receiver may lack these events. They remain in %s\"",
                     c->name, shown, safe, c->shown.last, c->lines.dir);
        }
    }
}

void publish_lead(struct publisher *p)
{
    char why[PANE_SINK_TEXT] = "";

    if (!url_is_exec(p->url) &&
        sender_start(&p->receiver->sender, why, sizeof why) != 0) {
        try_later(p, why);
        return;
    }
    p->leads = true;
    log_info("publishing", "db=%s url=%s after=%" PRIu64, p->name, p->shown,
             p->safe);
}

bool publish_is_at_drop(const struct publisher *p)
{
    return p->backlog != NULL && p->backlog->complete &&
           p->safe + 1 == p->backlog->shown.last;
}

void publish_start(struct publisher *p)
{
    const struct sink_wanted wanted = {
        .db = p->name,
        .backlog = p->backlog,
        .sender = &p->receiver->sender,
        .url = p->url,
        .history = p->history,
        .after = p->begun ? p->safe : PANE_LINES_OLDEST,
        .gap_upto = publish_is_at_drop(p) ? p->safe + 1 : p->gap_upto,
        .events = {p, on_safe, on_said, on_attempt, on_ended}};
    char why[PANE_SINK_TEXT] = "";
    uint64_t lost = 0;

    if (sink_open(p->node, &wanted, &p->sink, &lost, why, sizeof why) != 0) {
        p->sink = NULL;
        try_later(p, why);
        return;
    }
    list_push(&p->receiver->open, &p->slot);
    p->receiver->n_open++;
    p->opened_us = p->used_us = p->node->env.now_us(p->node);
    report_lost(p, lost, "this was not sent before -changes-keep was reached");
}

/* A strict program learns of a gap from its environment, so it is restarted
 * once it has acknowledged the events before the hole. */
void publish_pass(struct publisher *p, uint64_t txid)
{
    if (txid == sink_missing(p->sink)) {
        if (sink_silent_us(p->sink) != 0) {
            return; /* The loss is counted from the last acknowledgment. */
        }
        report_lost(p, txid > p->safe ? txid - p->safe : 0,
                    "an event file was deleted or truncated");
    }
    if (!url_is_strict(p->url)) {
        sink_pass(p->sink, txid);
    } else if (txid == sink_hole(p->sink) && sink_silent_us(p->sink) == 0) {
        log_warn("publish_gap", "db=%s url=%s after=%" PRIu64 " upto=%" PRIu64,
                 p->name, p->shown, p->safe, txid);
        p->gap_upto = txid;
        publish_close_sink(p);
        publish_start(p);
    }
}

void publish_close_sink(struct publisher *p)
{
    if (p->sink != NULL) {
        sink_close(p->sink);
        free_slot(p);
    }
}

void publish_stop(struct publisher *p)
{
    publish_close_sink(p);
    list_remove(&p->slot);
    p->leads = false;
}

/* The timeout doubles each time, so that a program that is merely slow
 * eventually succeeds. The senders for HTTP and NATS have their own
 * timeouts. */
static void enforce_timeout(struct publisher *p)
{
    uint64_t given_us = p->node->options->publish_timeout_s * 1000000u;
    char why[100];

    if (given_us == 0 || !url_is_exec(p->url)) {
        return;
    }
    if (p->patience_us == 0) {
        p->patience_us = given_us;
    }
    if (sink_silent_us(p->sink) > p->patience_us) {
        snprintf(why, sizeof why,
                 "it has events, and has printed no txid for %" PRIu64 " s",
                 p->patience_us / 1000000u);
        sink_end(p->sink, why);
        p->patience_us = backoff_delay(1, p->patience_us, PATIENCE_MAX_US);
    }
}

void publish_watch(struct publisher *p, uint64_t oldest)
{
    if (p->sink == NULL) {
        return;
    }
    if (sink_given(p->sink) + 1 < oldest && sink_silent_us(p->sink) > AWAY_US) {
        sink_end(p->sink, "the next events are no longer stored");
    }
    if (p->sink != NULL) {
        enforce_timeout(p);
    }
}
