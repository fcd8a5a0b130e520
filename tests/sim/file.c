/* The paths of a member's databases, and what is durable there (file.h). */
#include "tests/sim/file.h"
#include "tests/sim/file_faults.h"
#include "tests/sim/file_view.h"
#include "tests/sim/guest.h"
#include "vfs/file/rescue.h"
#include "vfs/file/stamp.h"

#include <assert.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/new_file.h"
#include "replication/database.h"
#include "tests/sim/sim.h"
#include "vfs/shared/wal_format.h"
#include "wire/entry.h"

const char *const sim_places[SIM_DBS] = {"shops", "users", "carts"};

static const char *const suffixes[FILE_PARTS] = {"", "-wal", "-shm"};

/* ---- states -------------------------------------------------------------- */

void file_put_entry(struct file_state *f, const void *bytes, size_t len)
{
    struct entry_page_cursor c;
    struct entry e;
    struct entry_page page;

    if (entry_decode(bytes, len, &e) != 0) {
        return;
    }
    entry_pages_begin(&e.txn.pages, &c);
    while (entry_pages_next(&c, &page) == 0) {
        assert(page.number <= SIM_PAGES_MAX);
        if (page.encoding == PAGE_COPY) {
            memcpy(f->images[page.number - 1], f->images[page.source - 1],
                   SIM_PAGE);
        } else {
            entry_page_unpack(&page, SIM_PAGE, f->images[page.number - 1]);
        }
        f->pages = page.number > f->pages ? page.number : f->pages;
    }
    if (e.kind == ENTRY_TXN) {
        f->pages = e.txn.db_pages;
    }
}

/* ---- paths --------------------------------------------------------------- */

void path_of(const struct sim_node *n, unsigned place, char *out, size_t size)
{
    snprintf(out, size, "/%u/%s", n->number, sim_places[place]);
}

struct location file_location(struct file *f, const char *suffix,
                              char path[SIM_PATH_BYTES])
{
    struct location at;

    snprintf(path, SIM_PATH_BYTES, "/%u/%s%s", f->node->number,
             sim_places[f->place], suffix);
    if (!fs_locate(path, &at)) {
        abort();
    }
    return at;
}

struct inode *file_inode(struct file *f, enum file_part part)
{
    char path[SIM_PATH_BYTES];

    if (f->names_version != f->node->data.version) {
        f->names_version = f->node->data.version;
        for (unsigned i = 0; i < FILE_PARTS; i++) {
            f->parts[i] = fs_find(&f->node->data,
                                  file_location(f, suffixes[i], path).name);
        }
    }
    return f->parts[part];
}

const struct file_state *file_now(struct file *f)
{
    return file_view(file_inode(f, FILE_PART_DB), file_inode(f, FILE_PART_WAL),
                     file_inode(f, FILE_PART_SHM));
}

/* After a reset of the index, the old frames stay in the file for a while. */
bool file_wal_is_valid(struct file *f)
{
    const struct inode *db = file_inode(f, FILE_PART_DB);
    const struct inode *wal = file_inode(f, FILE_PART_WAL);

    return file_now(f)->pages == 0 || wal == NULL ||
           (view_recover(wal) >= db->view->frames.count &&
            file_sum_at(db, wal, view_recover(wal)) == file_now(f)->sum);
}

bool file_is_open_by_node(struct file *f)
{
    const struct database *db = node_db(f->node, f->place);

    return db->apply == NULL ? file_now(f)->pages == 0
                             : rescue_look(db->apply) == PATHS_OURS &&
                                   stamp_compare(db->apply) == FOREIGN_NONE;
}

void file_corrupt(struct file *f, uint32_t page, size_t offset)
{
    struct inode *db = file_inode(f, FILE_PART_DB);
    uint32_t frame;

    (void)file_now(f);
    f->synced.sum = 0; /* The disk may have the corrupt page until a sync. */
    /* A free page that SQLite has not written may be in neither file. */
    if (db->view->frames.newest[page - 1] <= db->view->key.backfilled &&
        (size_t)page * SIM_PAGE > db->size) {
        page = 1;
    }
    frame = db->view->frames.newest[page - 1];
    if (frame > db->view->key.backfilled) {
        inode_corrupt(file_inode(f, FILE_PART_WAL),
                      wal_frame_offset(SIM_PAGE, frame) +
                          WAL_FRAME_HEADER_BYTES + offset);
    } else {
        inode_corrupt(db, (size_t)(page - 1) * SIM_PAGE + offset);
    }
}

static bool contains(const struct inode *i, const char *text)
{
    return i->size > 0 && memmem(i->bytes, i->size, text, strlen(text)) != NULL;
}

bool path_is_member(const struct sim_node *n, unsigned place)
{
    const struct directory *d = &n->disk.files;
    char path[SIM_PATH_BYTES], line[SIM_PATH_BYTES + 8];

    path_of(n, place, path, sizeof path);
    snprintf(line, sizeof line, "\npath %s\n", path);
    for (unsigned i = 0; i < d->n_names; i++) {
        const char *suffix = strrchr(d->names[i].text, '.');

        if (suffix != NULL && strcmp(suffix, ".member") == 0 &&
            contains(d->names[i].inode, "\ndatabase ") &&
            contains(d->names[i].inode, line)) {
            return true;
        }
    }
    return false;
}

void path_list_attached(struct sim_node *n, unsigned from)
{
    char path[SIM_PATH_BYTES], line[SIM_PATH_BYTES];
    FILE *f;

    snprintf(path, sizeof path, "%u/databases", n->number);
    f = new_file_begin(path);
    for (unsigned i = from; i < SIM_DBS; i++) {
        path_of(n, i, line, sizeof line);
        fprintf(f, "%s %s\n", sim_places[i], line);
    }
    (void)new_file_end(f, path);
}

/* ---- what is durable ----------------------------------------------------- */

/* While the WAL has unsynced writes, the state of its last sync stays. */
static void note_synced(struct file *f)
{
    struct inode *db = file_inode(f, FILE_PART_DB);
    const struct inode *wal = file_inode(f, FILE_PART_WAL);

    if (db == NULL || db->number != f->synced_inode) {
        f->synced.pages = 0;
        f->synced.sum = 0;
        f->synced_inode = db == NULL ? 0 : db->number;
    }
    if (db != NULL && (wal == NULL || wal->undo == NULL)) {
        (void)file_now(f);
        view_overlay(&f->synced,
                     inode_read_synced(db, (uint8_t *)f->synced.images,
                                       sizeof f->synced.images),
                     &db->view->frames, wal, 0);
    }
}

void files_note_synced(struct sim_node *n)
{
    for (unsigned i = 0; i < SIM_DBS; i++) {
        note_synced(&n->files[i]);
    }
    check_disks_observe(n);
}

const struct file_state *file_synced(struct file *f)
{
    return &f->synced;
}

void files_note_failed_sync(struct sim_node *n, const struct inode *i)
{
    trace(n->sim, n->number + 1, "sync_fails", 0, 0, 0);
    for (unsigned k = 0; k < SIM_DBS; k++) {
        struct file *f = &n->files[k];

        f->sync_failed_us = n->sim->now_us;
        f->left_unsynced = f->left_unsynced ||
                           i == file_inode(f, FILE_PART_DB) ||
                           i == file_inode(f, FILE_PART_WAL);
    }
}

/* MUTANT_NO_NOTE: the member file does not say where the file stands. */
static void forget_state(struct inode *i)
{
    uint8_t *line = memmem(i->bytes, i->size, "\nstate ", 7);

    if (line != NULL) {
        line[1] = '#';
    }
}

/* A detach goes ahead even if it cannot record the position of its file. */
void files_note_unlink(struct sim_node *n, const char *name)
{
    for (unsigned k = 0; k < SIM_DBS && strstr(name, ".member.new") != NULL;
         k++) {
        const struct database *db = node_db(n, k);
        if (db != NULL && db->copy.removal == REMOVAL_DETACH) {
            n->files[k].excused = EXEMPT_UNRECORDED_DETACH;
        }
    }
}

void files_note_rename(struct sim_node *n, struct inode *i, const char *to)
{
    if (n->sim->plan.mutant == MUTANT_NO_NOTE &&
        strstr(to, ".member") != NULL) {
        forget_state(i);
    }
    for (unsigned k = 0; k < SIM_DBS; k++) {
        struct file *f = &n->files[k];
        size_t len = strlen(sim_places[k]);

        if (strncmp(to, sim_places[k], len) == 0 &&
            strncmp(to + len, ".dropped-", 9) == 0 &&
            strstr(to, "-wal") == NULL) {
            if (i == file_inode(f, FILE_PART_DB)) {
                check_saved_whole(f);
            }
            check_put_aside(n, k,
                            i == file_inode(f, FILE_PART_DB)
                                ? file_now(f)
                                : file_view(i, NULL, NULL));
            f->excused = EXEMPT_NONE;
            f->left_unsynced = false;
        }
    }
}

/* ---- what the operator does ---------------------------------------------- */

void file_remove(struct file *f)
{
    char path[SIM_PATH_BYTES];

    check_discarded(f);
    fs_as_program = true;
    for (unsigned i = 0; i < FILE_PARTS; i++) {
        struct location at = file_location(f, suffixes[i], path);

        (void)fs_unlink(&at);
    }
    fs_as_program = false;
    f->excused = EXEMPT_NONE;
    f->left_unsynced = false;
}

void file_put_unsynced(struct file *f, const struct file_state *content)
{
    struct file_state copy = *content; /* It may be a view of this file. */
    char path[SIM_PATH_BYTES];
    struct location at = file_location(f, "", path);
    struct inode *i;

    file_remove(f);
    fs_as_program = true;
    if (fs_open(&at, O_RDWR | O_CREAT, 0664, &i) != 0) {
        abort();
    }
    (void)fs_write(&at, i, copy.images, (size_t)copy.pages * SIM_PAGE, 0);
    inode_close(i);
    fs_as_program = false;
}

void file_put(struct file *f, const struct file_state *content)
{
    file_put_unsynced(f, content);
    file_sync(f);
}

void file_bring_new(struct file *f)
{
    struct file_state content;

    pages_fill(f->node->sim, &content);
    check_brought(f->node->sim, &content);
    file_put(f, &content);
}

void file_sync(struct file *f)
{
    char path[SIM_PATH_BYTES];
    struct location at = file_location(f, "", path);

    fs_as_program = true;
    for (enum file_part i = FILE_PART_DB; i <= FILE_PART_WAL; i++) {
        if (file_inode(f, i) != NULL) {
            (void)fs_sync(&at, file_inode(f, i));
        }
    }
    fs_as_program = false;
}

void file_is_brought(struct file *f)
{
    file_sync(f);
    check_brought(f->node->sim, file_now(f));
}
