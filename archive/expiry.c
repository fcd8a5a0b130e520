/* A restore starts at a name's current history, and follows the parents until
 * it finds a state that is old enough. It never passes a history that has a
 * full file from before the retention window, so the older ones have expired.
 *
 * archive/lineage.h judges a history by its neighbours, and would take one that
 * has lost its child for a head. Histories are therefore removed from the old
 * end only. After the first one that has to stay, the others lose their files
 * but keep their about.json. */
#include "archive/expiry.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/document.h"
#include "archive/lineage.h"
#include "archive/manifest.h"
#include "archive/retention.h"
#include "archive/superseded.h"
#include "base/err.h"

#define KEY "@expired.json"

/* The state of the work on one name. */
struct sweep {
    struct storage *storage;
    struct expiry *expiry;
    struct manifest manifest;
    struct histories all;
};

/* ---- what has expired ---------------------------------------------------- */

/* A recovery follows such a history's about.json from one name to the next. */
static bool has_rename(const struct history *h)
{
    return h->old_name[0] != '\0' || h->new_name[0] != '\0' || h->reopened;
}

/* Until the new name has files, a recovery uses those under the old name. */
static int is_continued(struct storage *s, const struct history *h, bool *out)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    const struct history *next;
    struct history probe = *h;
    struct histories all;
    int rv;

    snprintf(directory, sizeof directory, "%s/", h->new_name);
    rv = lineage_load(s, directory, &all);
    next = histories_find(&all, h->id);
    if (next != NULL) {
        probe = *next;
        rv = lineage_read_newest(s, directory, &probe);
        *out = next->ended_ms != 0 || !probe.standing.is_empty ||
               (all.count > 1 && next->standing.matters);
    } else if (rv == 0) {
        /* Its own cluster may have expired it under both names. */
        snprintf(directory, sizeof directory, "%s/", h->name);
        rv = lineage_read_newest(s, directory, &probe);
        *out = probe.standing.is_empty && !h->never_uploaded;
    }
    free(all.list);
    return rv;
}

/* Sets *out if the history has not been used within the retention window. */
static int is_outdated(const struct sweep *w, const struct history *h,
                       bool *out)
{
    *out = history_is_described(h) && histories_find(&w->all, h->id) == h &&
           h->ended_ms < w->expiry->before_ms &&
           h->standing.time_ms < w->expiry->before_ms;
    return *out && h->new_name[0] != '\0' ? is_continued(w->storage, h, out)
                                          : 0;
}

/* The running cluster can return to a history of its own by a rename. */
static int may_delete(const struct sweep *w, const struct history *h, bool *out)
{
    const char *own = w->expiry->cluster;

    *out = strcmp(h->cluster, own) == 0
               ? h->ended_ms != 0 && !has_rename(h)
               : manifest_precedes(&w->manifest, h->cluster, own);
    return *out ? is_outdated(w, h, out) : 0;
}

/* Returns true if the histories from `first` on lead only to `h`, and no newer
 * history but `heir` descends from them. It judges the histories from `h` on as
 * if there were no newer ones. */
static bool is_closed(struct sweep *w, const struct history *h,
                      const struct history *heir, size_t first)
{
    size_t index = (size_t)(h - w->all.list);
    struct histories then = {w->all.list + index, w->all.count - index};
    const struct history *head;

    for (const struct history *newer = w->all.list; newer < w->all.list + first;
         newer++) {
        const struct history *parent = histories_parent(&w->all, newer);
        if (newer != heir && parent != NULL && parent >= w->all.list + first) {
            return false;
        }
    }
    lineage_find_heads(&then);
    return lineage_choose(w->storage, &then, NULL, "", &head) == 0 && head == h;
}

/* Sets *first to the index of the newest history that no restore needs, or to
 * the number of histories. No restore needs the older ones either. */
static int find_expired(struct sweep *w, size_t *first)
{
    const struct history *h, *child = NULL;
    int rv = 0;

    *first = w->all.count;
    (void)lineage_choose(w->storage, &w->all, NULL, "", &h);
    for (; rv == 0 && h != NULL; child = h, h = histories_parent(&w->all, h)) {
        size_t index = (size_t)(h - w->all.list);
        bool expired = false, covers = false;

        if (h->ended_ms != 0 && (child == NULL || !history_has_fork(child))) {
            rv = is_outdated(w, h, &expired);
        }
        if (rv == 0 && expired && is_closed(w, h, child, index)) {
            *first = index;
            break;
        }
        if (rv == 0 && index + 1 < w->all.count &&
            h->began_ms < w->expiry->before_ms) {
            rv = retention_covers(w->storage, h, w->expiry->before_ms, &covers);
        }
        if (rv == 0 && covers && is_closed(w, h, h, index + 1)) {
            *first = index + 1;
            break;
        }
    }
    return rv;
}

/* ---- deleting ------------------------------------------------------------ */

static int delete_history(struct sweep *w, const struct history *h)
{
    char key[STORAGE_KEY_BYTES];
    int rv = retention_delete_files(w->storage, h, &w->expiry->deleted);

    rv = rv == 0 ? lineage_forget_restore(w->storage, h->cluster, h->name) : rv;
    snprintf(key, sizeof key, "%s/%s/about.json", h->name, h->id);
    return rv == 0 ? storage_delete(w->storage, key) : rv;
}

/* An unused copy of an old state would become a head without its parent, so
 * such copies go first. Sets *all_gone unless one of them has to stay. */
static int delete_unused(struct sweep *w, size_t first, bool *all_gone)
{
    int rv = 0;

    *all_gone = true;
    for (size_t i = first; rv == 0 && *all_gone && i < w->all.count; i++) {
        const struct history *h = &w->all.list[i];
        if (!h->standing.matters) {
            rv = may_delete(w, h, all_gone);
            *all_gone = *all_gone && !has_rename(h);
            rv = rv == 0 && *all_gone ? delete_history(w, h) : rv;
        }
    }
    return rv;
}

/* Sets *all_gone unless an about.json has to stay. */
static int delete_used(struct sweep *w, size_t first, bool *all_gone)
{
    int rv = 0;

    *all_gone = true;
    for (size_t i = w->all.count; rv == 0 && i-- > first;) {
        const struct history *h = &w->all.list[i];
        bool allowed;

        if (!h->standing.matters) {
            continue;
        }
        rv = may_delete(w, h, &allowed);
        *all_gone = *all_gone && allowed && !has_rename(h);
        if (rv == 0 && *all_gone) {
            rv = delete_history(w, h);
        } else if (rv == 0 && allowed && !h->standing.is_empty) {
            rv = retention_delete_files(w->storage, h, &w->expiry->deleted);
        }
    }
    return rv;
}

static int sweep_name(struct sweep *w, const char *name)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    bool goes_on = false;
    size_t first = 0;
    int rv;

    snprintf(directory, sizeof directory, "%s/", name);
    rv = lineage_load(w->storage, directory, &w->all);
    rv = rv == 0 ? find_expired(w, &first) : rv;
    /* An earlier cluster may have started again since the run began. */
    if (rv == 0 && first < w->all.count) {
        rv = manifest_read(w->storage, &w->manifest);
        goes_on = manifest_is_owner(&w->manifest, w->expiry->cluster);
    }
    rv = rv == 0 && goes_on ? delete_unused(w, first, &goes_on) : rv;
    rv = rv == 0 && goes_on ? delete_used(w, first, &goes_on) : rv;
    if (rv == 0 && goes_on && first == 0) {
        rv = superseded_forget(w->storage, name);
    }
    free(w->all.list);
    return rv;
}

/* ---- all names ----------------------------------------------------------- */

bool expiry_is_due(struct storage *s, const struct expiry *e,
                   int64_t interval_ms)
{
    struct manifest m;
    json_t *document;
    int64_t last_ms;
    int rv;

    if (manifest_read(s, &m) != 0 || !manifest_is_owner(&m, e->cluster) ||
        strcmp(m.entries[0].cluster, e->cluster) == 0) {
        return false;
    }
    rv = document_read(s, KEY, &document);
    last_ms = json_integer_value(json_object_get(document, "before_ms"));
    json_decref(document);
    if (rv != 0) {
        return rv == ERR_NOT_FOUND || rv == ERR_CORRUPT;
    }
    return last_ms <= e->before_ms - interval_ms ||
           last_ms >= e->before_ms + interval_ms;
}

int expiry_run(struct storage *s, struct expiry *e)
{
    struct sweep w = {.storage = s, .expiry = e};
    struct buf names;
    int rv = history_names(s, "", &names);

    for (size_t at = 0; rv == 0 && at < names.len;) {
        const char *name = (const char *)names.data + at;
        rv = sweep_name(&w, name);
        at += strlen(name) + 1;
    }
    buf_close(&names);
    return rv == 0 ? document_write(s, KEY,
                                    json_pack("{s:I}", "before_ms",
                                              (json_int_t)e->before_ms))
                   : rv;
}
