/* A publisher that keeps failing stops offering, so that the next node tries.
 * Peers see only its silence, which every release understands.
 *
 *   OFFERS --several attempts fail--> DECLINES
 *     ^                                   |
 *     +-- no peer offers, or delivers ----+
 *
 * Publishing therefore stays with a node that can reach the receiver. If none
 * can, all offer again, and take longer turns in the order of their ids. */
#include <sys/param.h>

#include "base/log.h"
#include "node/changes/publish.h"

/* A turn has this many attempts. Seven attempts take about a minute. */
#define ATTEMPTS_MIN 3u
#define ATTEMPTS_MAX 7u
/* This exceeds SILENT_US by more than a tick. When the first node offers again,
 * the others have thus seen the silence too, and none misses its turn. */
#define ALL_DECLINE_US (SILENT_US + 1500000u)

void publish_note_failure(struct publisher *p)
{
    p->handover.failures++;
    p->receiver->failures++;
}

void publish_note_progress(struct publisher *p)
{
    p->handover.failures = p->handover.turns = 0;
}

/* If every attempt fails, the databases that wait for a slot need not fail one
 * by one. That holds only for their first turn, because the receiver may be
 * refusing just the databases before them. */
static bool keeps_failing(const struct publisher *p)
{
    const struct publish_handover *h = &p->handover;

    return h->failures >= MIN(ATTEMPTS_MIN + h->turns, ATTEMPTS_MAX) ||
           (h->turns == 0 && p->sink == NULL && !list_empty(&p->slot) &&
            p->receiver->failures >= ATTEMPTS_MIN * STREAMS_MAX &&
            p->receiver->n_open >= STREAMS_MAX);
}

static void decline(struct publisher *p, uint64_t now)
{
    p->handover = (struct publish_handover){.declines = true,
                                            .turns = p->handover.turns + 1};
    p->peer_us = now;
    if (p->why[0] != '\0') {
        log_warn("publish_handover", "db=%s url=%s why=\"%s\"", p->name,
                 p->shown, p->why);
    }
}

static void offer_after_silence(struct publisher *p, uint64_t silence_us)
{
    uint64_t now = p->node->env.now_us(p->node);

    if (p->passed > p->safe) {
        silence_us += HOLE_WAIT_US; /* The peers wait at the same hole. */
    }
    if (p->handover.declines && publish_has_events(p) &&
        now - p->peer_us > silence_us) {
        p->handover.declines = false;
        p->lower_us = now;
    }
}

void publish_note_offer(struct publisher *p)
{
    offer_after_silence(p, SILENT_US);
    p->peer_us = p->node->env.now_us(p->node);
}

void publish_step_handover(struct publisher *p)
{
    uint64_t now = p->node->env.now_us(p->node);

    if (!p->handover.declines) {
        if (p->peer_us != 0 && publish_has_events(p) && keeps_failing(p)) {
            decline(p, now);
        }
    } else if (publish_has_events(p)) {
        offer_after_silence(p, ALL_DECLINE_US);
    } else {
        /* Without events, the peers neither report nor deliver. */
        p->peer_us = now;
    }
}
