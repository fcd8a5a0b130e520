/* The conditions of -db-dir. */
#include "base/err.h"
#include "node/directory/folder.h"
#include "node/directory/folder_attach.h"
#include "node/transfer/copies.h"
#include "pane/conditions.h"

void folder_conditions(const struct node *n, struct conditions *found)
{
    const struct folder *f = n->folder;
    char text[TEXT_MAX];

    if (f == NULL || n->db_dir_closed) {
        return;
    }
    if (f->watch < 0) {
        conditions_add(found, CONDITION_NOT_WATCHED,
                       "inotify cannot watch %s, so the node reads it once a "
                       "second",
                       n->options->db_dir);
    }
    if (f->news.fd < 0) {
        conditions_add(found, CONDITION_NOT_HOSTED,
                       "programs cannot create databases in %s: %s. Let the "
                       "node's user create a socket there",
                       n->options->db_dir, err_str(f->news.fd));
    }
    if (f->needs_subdirs) {
        conditions_add(
            found, CONDITION_NOT_HOSTED,
            "the cluster or its archive has databases in subdirectories, "
            "which this node does not manage until all nodes are upgraded and "
            "have compared their files. To skip this check, restart it with "
            "-db-subdirs");
    }
    subdirs_upgrade_conditions(f, found);
    folder_skipped_list(&f->skipped, n, found);
    if (f->excluded[0] != '\0') {
        conditions_add(
            found, CONDITION_FLAG_IGNORED,
            "%s/%s matches -db-exclude, but the cluster has it, so it stays "
            "replicated. Run marmot drop for it, or change the pattern",
            n->options->db_dir, f->excluded);
    }
    if (f->others.count > 0) {
        other_files_describe(&f->others, n->options->db_dir, text, sizeof text);
        conditions_add(found, CONDITION_OTHER_FILES, "%s", text);
    }
}

void folder_report_unhosted(struct node *n)
{
    const struct list *all;
    char name[DB_NAME_MAX + 1];

    if (n->folder == NULL) {
        return;
    }
    all = &n->folder->skipped.names;
    for (const struct list *l = all->next; l != all; l = l->next) {
        if (folder_names_encode(
                LIST_ENTRY(l, const struct queued_name, link)->name, name)) {
            copies_note_unhosted(n, name);
        }
    }
}
