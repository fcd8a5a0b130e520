#include "node/archive/lookup.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RENAMES_MAX 16u

static int has_files(struct storage *s, const struct history *h, bool *out)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct ltx_chain c;
    int rv;

    history_directory(h, directory);
    ltx_chain_init(&c, s, directory);
    rv = ltx_chain_load_level(&c, LEVEL_FULL);
    if (rv == 0 && c.count == 0) {
        rv = ltx_chain_load(&c);
    }
    *out = c.count > 0;
    ltx_chain_close(&c);
    return rv;
}

/* Finds the history that decides about the name. It may have ended. */
static int find_deciding(struct storage *s, const char *name,
                         const char *cluster, struct history *out, bool *found)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct histories all;
    int rv;

    snprintf(directory, sizeof directory, "%s/", name);
    rv = histories_load(s, directory, &all);
    *found = false;
    for (size_t i = 0; rv == 0 && !*found && i < all.count &&
                       strcmp(all.list[i].cluster, cluster) != 0;
         i++) {
        *out = all.list[i];
        *found = out->ended_ms != 0;
        rv = *found ? 0 : has_files(s, out, found);
    }
    free(all.list);
    return rv;
}

/* Replaces *h, which ended in a rename, with its continuation. If the new name
 * has no files of it yet, *h itself is what can be restored. */
static int follow(struct storage *s, struct history *h, bool *found)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    const struct history *next = NULL;
    struct histories all;
    bool continues = false, dropped = false;
    int rv;

    snprintf(directory, sizeof directory, "%s/", h->new_name);
    rv = histories_load(s, directory, &all);
    for (size_t i = 0; i < all.count && next == NULL; i++) {
        const struct history *other = &all.list[i];
        dropped =
            dropped || (other->ended_ms != 0 && other->new_name[0] == '\0');
        next = strcmp(other->id, h->id) == 0 ? other : NULL;
    }
    if (next != NULL) {
        continues = next->ended_ms != 0;
        rv = continues ? 0 : has_files(s, next, &continues);
        *found = !dropped;
    }
    if (continues) {
        *h = *next;
    } else if (rv == 0 && *found) {
        h->ended_ms = 0;
        h->new_name[0] = '\0';
        rv = has_files(s, h, found);
    }
    free(all.list);
    return rv;
}

int lookup_history(struct storage *s, const char *name, const char *cluster,
                   struct history *out, bool *found)
{
    int rv = find_deciding(s, name, cluster, out, found);

    for (unsigned i = 0;
         rv == 0 && *found && out->new_name[0] != '\0' && i < RENAMES_MAX;
         i++) {
        rv = follow(s, out, found);
    }
    *found = rv == 0 && *found && out->ended_ms == 0;
    return rv;
}
