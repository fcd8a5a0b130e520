#include "replication/lease/promises.h"

void promises_note(struct promises *p, uint64_t term, uint64_t until_us)
{
    if (term != p->term) {
        p->earlier_until_us = p->until_us;
        p->term = term;
    }
    if (until_us > p->until_us) {
        p->until_us = until_us;
    }
}

uint64_t promises_before(const struct promises *p, uint64_t term)
{
    return term == p->term ? p->earlier_until_us : p->until_us;
}

void promises_forget_reports(struct promises *p)
{
    p->n_reports = 0;
}

static uint64_t reported_by(const struct promises *p, uint64_t node)
{
    for (unsigned i = 0; i < p->n_reports; i++) {
        if (p->reports[i].node == node) {
            return p->reports[i].until_us;
        }
    }
    return UINT64_MAX;
}

/* A node makes no more promises in earlier terms, so its first report stands.
 */
void promises_reported(struct promises *p, uint64_t node, uint64_t until_us)
{
    if (reported_by(p, node) == UINT64_MAX && p->n_reports < NODES_MAX) {
        p->reports[p->n_reports++] = (struct promise_report){node, until_us};
    }
}

uint64_t promises_end(const struct promises *p, const uint64_t *voters,
                      unsigned n)
{
    uint64_t end = UINT64_MAX;

    for (unsigned i = 0; i < n; i++) {
        uint64_t until = reported_by(p, voters[i]);
        unsigned ended = 0;

        for (unsigned k = 0; k < n; k++) {
            ended += reported_by(p, voters[k]) <= until;
        }
        if (ended > n / 2 && until < end) {
            end = until;
        }
    }
    return end;
}
