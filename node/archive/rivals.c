/* While a rival exists, the archive is ambiguous.
 *
 * Only a listing finds all rivals, and listings are expensive, so they are
 * rare. A clone that starts behind the archive never writes to this cluster's
 * timeline, but the id of its own timeline is predictable. One read in each
 * interval therefore looks for that timeline's first record. */
#include "node/archive/rivals.h"

#include <xxhash.h>

#include "node/archive/state.h"

#define POLLS_PER_LISTING 60u
/* A container's predecessor may add a timeline after any outage. */
#define CONTAINER_POLLS_PER_LISTING 6u

uint64_t rivals_timeline_id(const struct uuid *cluster, uint64_t seed)
{
    return XXH3_64bits_withSeed(cluster, sizeof *cluster, seed);
}

void rivals_plan_search(struct archiver *a, uint64_t interval_us)
{
    struct indexer *k = &a->indexer;
    uint64_t now = archiver_now_us(a);
    unsigned polls = options_is_single_container(a->node->options)
                         ? CONTAINER_POLLS_PER_LISTING
                         : POLLS_PER_LISTING;

    k->search = (struct rival_search){0};
    if (k->standing != STANDING_OWNER) {
        return;
    }
    if (now >= k->listing_us) {
        k->search.lists = true;
        k->listing_us = now + polls * interval_us;
    } else if (now >= k->clone_check_us && !k->rivals.exist) {
        k->search.checks_clone = true;
        k->clone_check_us = now + interval_us;
    }
}

static bool clone_has_forked(struct storage *s, const struct index_header *own)
{
    uint64_t timeline = rivals_timeline_id(&own->cluster, own->timeline);
    uint64_t checksum;

    return timeline_read_checksum(s, timeline, 1, &checksum) == 0;
}

void rivals_search(struct timeline_io *io, const struct index_header *own,
                   struct rival_search *search)
{
    struct timelines all;

    if (!search->lists &&
        !(search->checks_clone && clone_has_forked(io->storage, own))) {
        return;
    }
    if (timelines_load(io, &all) == 0) {
        search->found.compared_with = own->timeline;
    }
    for (size_t i = 0; i < all.count; i++) {
        const struct index_header *h = &all.list[i].header;

        if (h->timeline != own->timeline &&
            !timelines_is_rejected(&all, &all.list[i])) {
            search->found.exist = true;
            search->found.older =
                h->began_ms < own->began_ms ? h->timeline : search->found.older;
        }
    }
    timelines_close(&all);
}

void rivals_take_search(struct archiver *a)
{
    struct indexer *k = &a->indexer;
    const struct rivals before = k->rivals, *found = &k->search.found;

    if (found->compared_with == 0) {
        return;
    }
    k->rivals = *found;
    k->rivals.are_unrestored = before.are_unrestored && found->exist;
    if (found->exist && (before.older != found->older ||
                         before.compared_with != found->compared_with)) {
        warnings_log(a, WARNING_CONFLICT, "");
    }
}
