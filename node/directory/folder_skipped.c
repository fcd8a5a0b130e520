#include "node/directory/folder_skipped.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/log.h"
#include "node/core/catalog.h"
#include "pane/conditions.h"
#include "vfs/file/folder_names.h"

static void print_path(char out[TEXT_MAX], const char *dir, const char *file)
{
    if (snprintf(out, TEXT_MAX, "%s/%s", dir, file) >= TEXT_MAX) {
        memset(out + TEXT_MAX - 4, '.', 3);
    }
}

void folder_skipped_add(struct folder_queue *s, const char *dir,
                        const char *file, const char *why)
{
    struct queued_name *f = folder_queue_add(s, file);
    char path[TEXT_MAX];

    if (f == NULL) {
        return;
    }
    if (f->note == NULL) {
        print_path(path, dir, file);
        log_warn("not_attached", "path=%s why=\"%s\"", path, why);
    }
    free(f->note);
    f->note = strdup(why);
}

/* Only a database of the cluster is known to belong on this node. */
static enum condition condition_of(const struct node *n, const char *file)
{
    enum folder_file kind = folder_names_classify(file);
    char name[DB_NAME_MAX + 1];

    if (kind != FOLDER_FILE_DATABASE) {
        return kind == FOLDER_FILE_SAVED ? CONDITION_SAVED_COPIES
                                         : CONDITION_NOT_REPLICATED;
    }
    folder_names_encode(file, name);
    return catalog_group(n, name) != NULL && catalog_find(n, name) == NULL
               ? CONDITION_NOT_HOSTED
               : CONDITION_NOT_REPLICATED;
}

void folder_skipped_list(const struct folder_queue *s, const struct node *n,
                         struct conditions *found)
{
    char path[TEXT_MAX];

    for (const struct list *l = s->names.next; l != &s->names; l = l->next) {
        const struct queued_name *f =
            LIST_ENTRY(l, const struct queued_name, link);
        enum condition c = condition_of(n, f->name);

        if (found->of[c].n_messages == CONDITION_MESSAGES_MAX) {
            conditions_add_more(found, c, 1);
            continue;
        }
        print_path(path, n->options->db_dir, f->name);
        conditions_add(found, c, "%s is not replicated: %s", path,
                       f->note != NULL ? f->note : "out of memory");
    }
}
