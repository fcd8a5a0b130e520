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
 * The survey also fails in two cases that suggest a mistake: if a directory has
 * lost the index that the bookmark refers to, as after a failed mount, and if a
 * recovery finds no index but other backups under the URL. */
#include "node/archive/survey.h"

#include <stdio.h>

#include "archive/released/history.h"
#include "archive/timestamp.h"
#include "base/err.h"
#include "base/probe.h"

#define REMEDY                                                               \
    "Restart every node with -archive-restore=ID, where ID is the timeline " \
    "to restore"
#define DIRECTORIES_EXAMINED_MAX 16u
#define HAS_BACKUPS 1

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

/* ---- a prefix without databases ------------------------------------------ */

static int note_backups(void *arg, const struct storage_entry *entry)
{
    static const char *const signs[] = {
        INDEX_DIRECTORY, "@manifest.json", "ltx",        "0000",
        "0001",          "0009",           "generations"};
    bool is_top = *(const char *)arg == '\0';

    for (size_t i = is_top ? 2 : 0; i < sizeof signs / sizeof *signs; i++) {
        if (strcmp(entry->name, signs[i]) == 0) {
            return HAS_BACKUPS;
        }
    }
    return entry->is_directory && history_id_valid(entry->name) ? HAS_BACKUPS
                                                                : 0;
}

/* A recovery must not start empty beside the backups that it was meant for. */
static int refuse_other_backups(struct storage *s)
{
    char directory[STORAGE_KEY_BYTES] = "";
    struct buf names = {0};
    size_t at = 0;
    int rv = storage_list(s, directory, note_backups, directory);

    rv = rv == 0 ? history_names(s, "", &names) : rv;
    for (unsigned i = 0;
         rv == 0 && at < names.len && i < DIRECTORIES_EXAMINED_MAX; i++) {
        snprintf(directory, sizeof directory, "%s/", (char *)names.data + at);
        at += strlen(directory);
        rv = storage_list(s, directory, note_backups, directory);
    }
    buf_close(&names);
    return rv != HAS_BACKUPS
               ? rv
               : storage_fail(
                     s, ERR_MISMATCH,
                     "%s has no index, but %s/%s has other backups, for "
                     "example of Litestream or of another cluster. Correct the "
                     "URL, or use an empty prefix. `marmot restore -o` reads "
                     "Litestream's files",
                     s->url, s->url, directory);
}

static int refuse_mount_point(struct storage *s)
{
    char path[STORAGE_URL_BYTES + 16];

    snprintf(path, sizeof path, "%s/" INDEX_DIRECTORY, s->url);
    return storage_is_bucket(s) || probe_path(path) == 0
               ? 0
               : storage_fail(s, ERR_IO,
                              "%s no longer has this cluster's archive. Check "
                              "the mount. To begin a new archive there, create "
                              "the directory %s as the node's user",
                              s->url, path);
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
    rv = v->was_emptied ? refuse_mount_point(s) : 0;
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
               ? refuse_other_backups(s)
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
