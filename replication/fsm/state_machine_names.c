/* The former names of a shard's databases. node/catalog/former_name.c explains
 * how nodes use them.
 *
 * The entry that releases a name for marmot rename also records it. A node that
 * enrolls the name has therefore either seen the record, or its enrollment has
 * an outdated release count and is rejected. The record ends when the shard
 * gives the name to a database again. */
#include <string.h>

#include "base/out_of_memory.h"
#include "replication/fsm/state_machine_internal.h"
#include "vfs/file/folder_names.h"

struct former_name *machine_find_former_name(const struct machine *m,
                                             const char *name)
{
    for (unsigned i = 0; i < m->n_former_names; i++) {
        if (strcmp(m->former_names[i].name, name) == 0) {
            return &m->former_names[i];
        }
    }
    return NULL;
}

void machine_forget_former_name(struct machine *m, const char *name)
{
    struct former_name *f = machine_find_former_name(m, name);

    if (f != NULL) {
        const struct former_name *last = &m->former_names[--m->n_former_names];

        memmove(f, f + 1, (size_t)(last - f) * sizeof *f);
    }
}

void machine_add_former_name(struct machine *m, const struct former_name *f)
{
    machine_forget_former_name(m, f->name);
    if (m->n_former_names == FORMER_NAMES_MAX) {
        machine_forget_former_name(m, m->former_names[0].name);
    }
    m->former_names =
        must_grow(m->former_names, (m->n_former_names + 1) * sizeof *f);
    m->former_names[m->n_former_names++] = *f;
}

void machine_note_rename(struct machine *m, const struct machine_db *db,
                         const char *to, const struct rename_file *file)
{
    struct former_name f = {.db = db->uuid};
    char name_of_file[DB_NAME_MAX + 1];
    /* A program that renames a file expects the old name to be free. */
    bool renames_file = folder_names_encode(file->path, name_of_file) &&
                        strcmp(name_of_file, to) == 0;

    if (!renames_file && strcmp(db->name, to) != 0) {
        memcpy(f.name, db->name, sizeof f.name);
        memcpy(f.new_name, to, strlen(to));
        machine_add_former_name(m, &f);
    }
}
