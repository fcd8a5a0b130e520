/* A survey reads the newest record of every timeline (archiver.c defines the
 * terms). It then looks for a timeline that this cluster has used: the one that
 * a peer writes, the one in the bookmark, or the deepest with the cluster's id.
 *
 * - If there is one, its newest record is the result. The record's cluster id
 *   and the bookmark show whether this cluster wrote it, inherits it from an
 *   earlier cluster, or has lost the timeline to another.
 * - If there is none, the result is the timeline that a recovery would use,
 *   with the histories of archive/released/ added. If several compete and
 *   -archive-restore=ID names none, the archive is ambiguous, and a recovery
 *   fails.
 *
 * The survey also fails in two cases that suggest a mistake: if a directory
 * lacks the archive that the bookmark or a peer refers to, as after a failed
 * mount, and if a recovery finds no archive under the URL (archive/root.h). */
#include "node/archive/survey.h"

#include "archive/root.h"
#include "archive/timestamp.h"
#include "base/err.h"

#define REMEDY                                                               \
    "Restart every node with -archive-restore=ID, where ID is the timeline " \
    "to restore"

static struct index *find(const struct timelines *all, uint64_t timeline)
{
    for (size_t i = 0; i < all->count; i++) {
        if (all->list[i].header.timeline == timeline) {
            return &all->list[i];
        }
    }
    return NULL;
}

static bool is_own(const struct index_survey *v, const struct index *x)
{
    return x != NULL && uuid_equal(&x->header.cluster, &v->cluster);
}

/* Returns the timeline that this cluster has used, according to a peer, the
 * bookmark or the cluster id, or NULL. */
static struct index *find_place(const struct index_survey *v,
                                const struct timelines *all)
{
    struct index *marked = find(all, v->bookmark.timeline), *deepest = NULL;
    struct index *of_peer = find(all, v->peer_timeline);

    if (is_own(v, of_peer) &&
        (marked == NULL || of_peer->header.depth > marked->header.depth)) {
        return of_peer;
    }
    /* A recovery that has restored nothing yet can begin again. */
    if (marked != NULL &&
        (!v->recovers || uuid_equal(&v->bookmark.owner, &v->cluster))) {
        return marked;
    }
    for (size_t i = 0; i < all->count; i++) {
        struct index *x = &all->list[i];

        if (is_own(v, x) &&
            (deepest == NULL || x->header.depth > deepest->header.depth)) {
            deepest = x;
        }
    }
    return deepest;
}

/* The chosen timeline is continued in a new one, so that an id which remains in
 * the configuration decides no later conflict. Peers may still add records to
 * the cluster's old timeline. */
static void record_choice(struct index_survey *v, const struct timelines *all,
                          struct index *chosen)
{
    struct index_header *h = &chosen->header;

    v->has_chosen = timelines_count_heads(all) > 1;
    for (size_t i = 0; v->has_chosen && i < all->count; i++) {
        const struct index *x = &all->list[i];

        h->rejected[i] = x->header.timeline;
        h->rejected_upto[i] =
            x == chosen && is_own(v, x) ? UINT64_MAX : x->header.number;
        h->n_rejected = all->count;
        h->chosen_ms = timestamp_now();
    }
}

/* ---- a location without an index ----------------------------------------- */

/* A recovery starts without data only from an archive that is known to be new,
 * and never beside the backups that it was meant for. */
static int check_new_archive(struct storage *s)
{
    int rv = archive_root_refuse_other_backups(s);

    return rv == 0 ? archive_root_check(s) : rv;
}

/* If this node or a peer has used an archive at this path, a directory without
 * one is probably a mount point that lacks its mount. */
static int refuse_mount_point(struct storage *s, const struct index_survey *v)
{
    int rv = storage_is_bucket(s) || (!v->was_emptied && v->peer_timeline == 0)
                 ? 0
                 : archive_root_check(s);

    if (rv != ERR_NOT_FOUND && rv != ERR_MISMATCH) {
        return rv;
    }
    return v->was_emptied
               ? storage_fail(s, ERR_IO,
                              "%s no longer has this cluster's archive. Check "
                              "the mount. To begin a new archive there, run: "
                              "marmot create-archive %s",
                              s->url, s->url)
               : storage_fail(s, ERR_IO,
                              "%s lacks the archive that other nodes write. "
                              "Mount the same directory on every host",
                              s->url);
}

/* ---- the survey ---------------------------------------------------------- */

/* Adds rows for the histories that have no index (archive/released/). */
static int adopt(struct storage *s, struct index_survey *v)
{
    v->adoption = (struct adoption){.choice = v->choice};
    if (!v->recovers) {
        v->adoption.running = v->cluster;
    }
    return released_adopt(s, &v->adoption, &v->head);
}

/* Handles a cluster that has used the timeline `place`. */
static int resume(struct timeline_io *io, struct index_survey *v,
                  const struct timelines *all, struct index *place)
{
    const struct index_header *h = &v->head.header;
    const struct bookmark *b = &v->bookmark;
    struct index *chosen;
    int rv = 0;

    (void)timelines_choose(io->storage, all, v->choice, "", &chosen);
    if (chosen == place) {
        record_choice(v, all, place);
    }
    index_move(&v->head, place);
    if (is_own(v, &v->head)) {
        v->result = SURVEY_OWN;
    } else if (uuid_equal(&h->cluster, &b->owner)) {
        v->result = SURVEY_UNKNOWN; /* The databases show whether it is ours. */
    } else if (h->number == b->number && uuid_is_none(&b->owner)) {
        v->result = SURVEY_INHERITED;
        rv = adopt(io->storage, v);
    } else {
        v->result = SURVEY_TAKEN;
    }
    if (rv == 0 && h->timeline == b->timeline && h->number > b->number) {
        rv = timeline_read(io, b->timeline, b->number, &v->remembered);
        rv = rv == ERR_NOT_FOUND || rv == ERR_CORRUPT ? 0 : rv;
    }
    return rv;
}

/* Handles a cluster that has used none of the timelines. */
static int arrive(struct storage *s, struct index_survey *v,
                  const struct timelines *all)
{
    struct index *chosen;
    int rv;

    v->was_emptied = v->bookmark.timeline != 0 && v->bookmark.url == v->url &&
                     find(all, v->bookmark.timeline) == NULL;
    rv = refuse_mount_point(s, v);
    if (rv != 0) {
        return rv;
    }
    rv = timelines_choose(s, all, v->choice, REMEDY, &chosen);
    v->result = rv == 0 ? SURVEY_UNKNOWN : SURVEY_AMBIGUOUS;
    if (rv != 0) {
        return v->recovers ? rv : 0;
    }
    if (chosen != NULL) {
        record_choice(v, all, chosen);
        index_move(&v->head, chosen);
    }
    rv = adopt(s, v);
    return rv == 0 && v->recovers && chosen == NULL && v->head.count == 0 &&
                   uuid_is_none(&v->head.header.released_cluster)
               ? check_new_archive(s)
               : rv;
}

int index_survey_run(struct timeline_io *io, struct index_survey *v)
{
    struct timelines all;
    int rv = timelines_load(io, &all);

    if (rv == 0) {
        struct index *place = find_place(v, &all);

        rv = place != NULL ? resume(io, v, &all, place)
                           : arrive(io->storage, v, &all);
    }
    timelines_close(&all);
    return rv;
}

void index_survey_close(struct index_survey *v)
{
    index_close(&v->head);
    index_close(&v->remembered);
}
