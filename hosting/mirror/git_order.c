/* Keeps a Git repository valid after a crash.
 *
 * Small files overtake large ones, but a reference without its objects makes a
 * repository unusable. Git writes the objects first, so a reference is safe if
 * no object of its repository is waiting. */
#include <stdio.h>
#include <string.h>

#include "base/match.h"
#include "hosting/mirror/state.h"

/* No reference points into the temporary files of a push in progress. */
static bool has_hint_below(const struct watcher *w, const char *objects)
{
    for (struct list *l = w->hints.next; l != &w->hints; l = l->next) {
        const struct hint *h = LIST_ENTRY(l, struct hint, link);

        if (!h->open && starts_with(h->path, objects) &&
            strstr(h->path + strlen(objects), "/tmp_") == NULL) {
            return true;
        }
    }
    return false;
}

static bool has_waiting_objects(struct mirror *m, const char *path, int len)
{
    char objects[MIRROR_PATH_BYTES + 8];
    struct tree_file f;

    snprintf(objects, sizeof objects, "%.*sobjects", len, path);
    if (!tree_stat(&m->tree, objects, &f)) {
        return false;
    }
    watcher_read(&m->watcher, m->now_ms);
    return m->watcher.needs_scan || has_hint_below(&m->watcher, objects) ||
           index_has_queued_below(&m->index, objects);
}

bool git_reference_must_wait(struct mirror *m, const char *path)
{
    for (const char *at = path; *at != '\0'; at++) {
        if ((at == path || at[-1] == '/') &&
            (starts_with(at, "refs/") || starts_with(at, "logs/") ||
             strcmp(at, "packed-refs") == 0) &&
            has_waiting_objects(m, path, (int)(at - path))) {
            return true;
        }
    }
    return false;
}
