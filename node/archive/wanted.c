/* A wanted row is a row of the index (archive/index.h) that an earlier cluster
 * wrote, and whose name this cluster lacks. The list is loaded once, after the
 * node has read the index, and auto_restore.c works through it.
 *
 * A local database finds its row by its file in -db-dir, or else by its name. A
 * -db-path that still uses a former name finds the row of the renamed database.
 *
 * A row is retired when the cluster enrolls its name, or when the index shows
 * that the database has since been dropped or renamed. If the enrolled database
 * has the content that this node downloaded, it inherits the download's page
 * stamps, so that its next upload need not be a full copy. */
#include "node/archive/wanted.h"

#include <sys/param.h>

#include "base/invariant.h"
#include "base/out_of_memory.h"
#include "node/core/catalog.h"
#include "node/directory/location.h"
#include "vfs/file/folder_names.h"

void wanted_init(struct archiver *a)
{
    list_init(&a->auto_restores.wanted);
    list_init(&a->auto_restores.retired);
    list_init(&a->auto_restores.queue);
}

void wanted_free(struct archiver *a)
{
    struct auto_restores *all = &a->auto_restores;
    struct list *l;

    while ((l = list_pop(&all->wanted)) != NULL ||
           (l = list_pop(&all->retired)) != NULL) {
        struct wanted *w = LIST_ENTRY(l, struct wanted, link);

        stamps_close(&w->stamps);
        free(w->failure);
        free(w);
    }
    hash_table_close(&all->by_name);
    hash_table_close(&all->by_file);
}

/* ---- lookups ------------------------------------------------------------- */

struct wanted *wanted_find(const struct archiver *a, const char *name)
{
    for_each_hashed (link, &a->auto_restores.by_name, hash_text(name)) {
        struct wanted *w = LIST_ENTRY(link, struct wanted, by_name);

        if (strcmp(w->row.name, name) == 0) {
            return w;
        }
    }
    return NULL;
}

static struct wanted *find_file(const struct archiver *a, const char *file)
{
    for_each_hashed (link, &a->auto_restores.by_file, hash_text(file)) {
        struct wanted *w = LIST_ENTRY(link, struct wanted, by_file);

        if (strcmp(w->row.file, file) == 0) {
            return w;
        }
    }
    return NULL;
}

struct wanted *wanted_for(const struct archiver *a, const struct database *db)
{
    const char *file = location_of(a->node, db);
    struct wanted *found = file != NULL ? find_file(a, file) : NULL;

    found = found != NULL ? found : wanted_find(a, db->name);
    if (found != NULL || file != NULL) {
        return found;
    }
    for_each_wanted (w, a) {
        if (w->flag != NULL && strcmp(w->flag, db->name) == 0) {
            return w;
        }
    }
    return NULL;
}

bool wanted_fits_path(const struct archiver *a, const struct wanted *w,
                      const struct database *db)
{
    const char *file = location_of(a->node, db);

    return file == NULL || w->row.file[0] == '\0' ||
           strcmp(file, w->row.file) == 0;
}

/* ---- loading ------------------------------------------------------------- */

/* If the row has no usable path, the path is derived from its name. */
static void add(struct archiver *a, const struct index_row *row)
{
    struct auto_restores *all = &a->auto_restores;
    struct wanted *w = must_alloc(sizeof *w);
    char *file = w->row.file;

    ASSERT(row->state == ROW_UNRESTORED && wanted_find(a, row->name) == NULL);
    w->row = *row;
    if ((folder_names_classify(file) != FOLDER_FILE_DATABASE ||
         find_file(a, file) != NULL) &&
        !folder_names_decode(row->name, file)) {
        file[0] = '\0';
    }
    list_init(&w->queue_link);
    list_push(&all->wanted, &w->link);
    hash_table_put(&all->by_name, &w->by_name, hash_text(row->name));
    hash_table_put(&all->by_file, &w->by_file, hash_text(file));
}

/* No event shows whether that was expected, so the warning expires. */
static void warn_of_nothing(struct archiver *a, const char *name)
{
    a->findings.empty_until_us =
        archiver_now_us(a) + 1000 * MIN(a->options->keep_ms, 3600000u);
    warnings_log(a, WARNING_NOTHING_FOUND, name);
}

/* Lets a -db-path with a former name of an archived database find its row. */
static void match_flag(struct archiver *a, const struct index *x,
                       const char *name)
{
    const struct index_row *row = index_find_name(x, name);
    const struct database *db = catalog_find(a->node, name);

    if (db == NULL || db->m != NULL) {
        return;
    }
    if (row == NULL && !copy_has_content(&db->copy)) {
        warn_of_nothing(a, name);
    }
    for_each_wanted (w, a) {
        if (row != NULL && row->state == ROW_RENAMED &&
            row->database == w->row.database &&
            catalog_find(a->node, w->row.name) == NULL) {
            w->flag = name;
        }
    }
}

/* The last record of a lost cluster shows what it could not upload. */
static void warn_if_incomplete(struct archiver *a, const struct index *x,
                               const struct index_row *row)
{
    bool was_lost =
        row->progress.point == 0 &&
        (a->restores_own ? row->record > x->header.number && row_has_ended(row)
                         : !row_has_ended(row));

    if (row->missing_ms != 0 && (was_lost || row->state == ROW_UNRESTORED)) {
        a->findings.lacking_ms = row->missing_ms;
        warnings_log(a, WARNING_LACKS_COMMITS, row->name);
    }
}

void wanted_load(struct archiver *a, const struct index *x)
{
    const struct options *o = a->node->options;

    ASSERT(!a->auto_restores.is_loaded);
    for (size_t i = x->count; i-- > 0;) {
        const struct index_row *row = &x->rows[i];

        if (catalog_lookup(a->node, row->name) != NULL) {
            continue;
        }
        warn_if_incomplete(a, x, row);
        if (row->state == ROW_UNRESTORED && wanted_find(a, row->name) == NULL) {
            add(a, row);
        }
    }
    for (unsigned i = 0; i < o->n_dbs; i++) {
        match_flag(a, x, o->dbs[i].name);
    }
    if (x->header.serials == 0 && o->db_dir[0] != '\0' &&
        (!a->restores_own || a->indexer.survey.recovers)) {
        warn_of_nothing(a, "");
    }
    a->auto_restores.is_loaded = true;
    a->auto_restores.retry_us = a->auto_restores.log_us = 0;
    for_each_database (db, a->node) {
        if (db->m == NULL) {
            db_wake(db);
        }
    }
}

/* ---- retiring ------------------------------------------------------------ */

static void retire(struct archiver *a, struct wanted *w)
{
    struct auto_restores *all = &a->auto_restores;
    struct database *db = catalog_find(a->node, w->row.name);

    list_remove(&w->queue_link);
    list_remove(&w->link);
    list_push(&all->retired, &w->link);
    hash_table_remove(&all->by_name, &w->by_name);
    hash_table_remove(&all->by_file, &w->by_file);
    if (db != NULL) {
        db_wake(db);
    }
}

/* A row that a peer has restored is retired when this node applies its
 * enrollment. It may miss that, if the database has gone again. */
void wanted_follow_table(struct archiver *a)
{
    const struct index *x = &a->indexer.table;
    struct wanted *w = WANTED_AFTER(a, &a->auto_restores.wanted), *next;

    if (!a->restores_own) {
        return;
    }
    if (!a->auto_restores.is_loaded) {
        wanted_load(a, x);
    }
    for (; w != NULL; w = next) {
        const struct index_row *row = index_find_serial(x, w->row.serial);

        next = WANTED_AFTER(a, &w->link);
        if (row != NULL && row->history == w->row.history &&
            (row->state == ROW_DROPPED || row->state == ROW_RENAMED)) {
            retire(a, w);
        }
    }
}

/* With the stamps of the download, later files can cover the earlier ones. */
void wanted_enrolled(struct archiver *a, const struct machine_db *m,
                     struct tracked *t)
{
    struct wanted *w = wanted_find(a, m->name);

    if (w == NULL) {
        return;
    }
    if (t != NULL && a->restores_own && t->txid == 0 &&
        m->checksum == w->row.progress.checksum) {
        stamps_close(&t->stamps);
        t->stamps = w->stamps;
        t->stamps.bias = t->stamps.upto;
        t->is_confirmed = true;
        w->stamps = (struct stamps){0};
    }
    stamps_close(&w->stamps);
    retire(a, w);
}
