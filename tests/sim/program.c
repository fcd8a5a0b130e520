/* A program's connection to a database file (program.h). The product's own WAL
 * writer stands in for SQLite's. */
#include "tests/sim/program.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/out_of_memory.h"
#include "tests/sim/sim.h"
#include "vfs/file/apply_internal.h"
#include "vfs/file/wal_file.h"

/* SQLite would roll such a journal back before it opens the WAL. A simulated
 * program cannot, so it waits until the node has. */
static bool has_hot_journal(struct file *f)
{
    char path[SIM_PATH_BYTES];
    const struct inode *journal =
        fs_find(&f->node->data, file_location(f, "-journal", path).name);

    return journal != NULL && journal->size > 0 && journal->bytes[0] != 0;
}

static bool open_database(struct program *p)
{
    struct apply *a = must_alloc(sizeof *a);
    int rv = base_files_open(p->path, &a->files);

    if (rv == 0) {
        locked_file_remove(
            &a->files.shared->locked); /* That list is the node's. */
        wal_index_init(&a->index, a->files.db);
        rv = wal_index_map(&a->index);
    }
    rv = rv == 0 ? apply_load(a) : rv;
    if (rv != 0) {
        apply_close(a, false);
        return false;
    }
    a->txn.capacity_max = SIM_PAGES_MAX;
    p->apply = a;
    return true;
}

/* SQLite deletes a -wal that it finds beside an empty database. */
static void open_empty(struct program *p)
{
    sqlite3_vfs *vfs = base_vfs();
    char path[SIM_PATH_BYTES];
    struct location wal = file_location(p->file, "-wal", path);

    p->empty = must_alloc((size_t)vfs->szOsFile);
    if (vfs->xOpen(vfs, p->path, p->empty,
                   SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE,
                   NULL) != SQLITE_OK) {
        abort();
    }
    (void)fs_unlink(&wal);
}

/* A program can open a private copy that the node owns only through an access
 * control list, which the library copies to the -wal and the -shm
 * (guest_private_admit_node). The simulated file system has no such lists, so
 * the group's permissions stand in for them. */
static void admit_node(struct file *f)
{
    const struct inode *db = file_inode(f, FILE_PART_DB);

    if (db->uid != NODE_UID || (db->mode & 0777) != 0600) {
        return;
    }
    for (enum file_part k = FILE_PART_WAL; k < FILE_PARTS; k++) {
        struct inode *i = file_inode(f, k);

        if (i != NULL && i->uid == PROGRAM_UID) {
            i->mode |= 0060;
        }
    }
}

bool program_open(struct program *p, struct file *f, bool create)
{
    const struct inode *i = file_inode(f, FILE_PART_DB);
    bool opened = true;

    if (p->apply != NULL || (p->empty != NULL && program_inode(p)->size == 0)) {
        return true;
    }
    opened = p->empty == NULL || program_is_at_path(p);
    program_close(p);
    if (!opened || (i == NULL && !create)) {
        return false;
    }
    p->file = f;
    path_of(f->node, f->place, p->path, sizeof p->path);
    fs_as_program = true;
    if (i == NULL || i->size == 0) {
        open_empty(p);
    } else {
        opened = !has_hot_journal(f) && open_database(p);
        admit_node(f);
    }
    fs_as_program = false;
    return opened;
}

void program_close(struct program *p)
{
    if (p->apply != NULL) {
        apply_close(p->apply, false);
    }
    if (p->empty != NULL) {
        p->empty->pMethods->xClose(p->empty);
        free(p->empty);
    }
    memset(p, 0, sizeof *p);
}

struct inode *program_inode(const struct program *p)
{
    return p->apply != NULL   ? sqlite_vfs_inode(p->apply->files.db)
           : p->empty != NULL ? sqlite_vfs_inode(p->empty)
                              : NULL;
}

bool program_is_at_path(const struct program *p)
{
    return program_inode(p) != NULL &&
           program_inode(p) == file_inode(p->file, FILE_PART_DB);
}

bool program_is_retired(const struct program *p)
{
    return p->apply != NULL && wal_index_is_retired(&p->apply->index);
}

bool program_has_sidecars(const struct program *p)
{
    return p->apply == NULL ||
           (sqlite_vfs_inode(wal_file_inner(p->apply->files.wal)) ==
                file_inode(p->file, FILE_PART_WAL) &&
            sqlite_vfs_shm(p->apply->files.db) ==
                file_inode(p->file, FILE_PART_SHM));
}

bool program_has_only_the_wal(const struct program *p)
{
    return !program_has_sidecars(p) &&
           sqlite_vfs_inode(wal_file_inner(p->apply->files.wal)) ==
               file_inode(p->file, FILE_PART_WAL);
}

const struct file_state *program_sees(const struct program *p)
{
    return p->apply == NULL
               ? file_view(program_inode(p), NULL, NULL)
               : file_view(
                     program_inode(p),
                     sqlite_vfs_inode(wal_file_inner(p->apply->files.wal)),
                     sqlite_vfs_shm(p->apply->files.db));
}

/* ---- transactions -------------------------------------------------------- */

/* Returns the read mark that a reader of `frames` frames shares. */
static int choose_mark(struct apply *a, uint32_t frames)
{
    volatile struct wal_index_info *info = wal_index_info(&a->index);
    int best = 1;

    if (info->backfilled == frames) {
        return 0;
    }
    for (int i = 1; i < READ_SLOTS; i++) {
        if (info->read_mark[i] == frames) {
            return i;
        }
    }
    for (int i = 1; i < READ_SLOTS; i++) {
        if (base_shm_exclusive(a->files.db, SLOT_READ0 + i, 1) == 0) {
            info->read_mark[i] = frames;
            base_shm_unlock_exclusive(a->files.db, SLOT_READ0 + i, 1);
            return i;
        }
        best = info->read_mark[i] > info->read_mark[best] ? i : best;
    }
    return best;
}

uint32_t program_begin_read(struct program *p)
{
    uint32_t frames, backfilled;

    if (p->apply == NULL) {
        (void)p->empty->pMethods->xLock(p->empty, SQLITE_LOCK_SHARED);
        return 0;
    }
    apply_frames(p->apply, &frames, &backfilled);
    p->read_lock = SLOT_READ0 + choose_mark(p->apply, frames);
    (void)base_shm_shared(p->apply->files.db, p->read_lock);
    return p->read_lock == SLOT_READ0 ? 0 : frames;
}

uint64_t program_sum_at(const struct program *p, uint32_t frames)
{
    return file_sum_at(program_inode(p),
                       sqlite_vfs_inode(wal_file_inner(p->apply->files.wal)),
                       frames);
}

void program_begin_write(struct program *p)
{
    program_begin_read(p);
    if (p->apply != NULL) {
        (void)base_shm_shared(p->apply->files.db, SLOT_WRITE);
    }
}

void program_end(struct program *p)
{
    if (p->empty != NULL) {
        p->empty->pMethods->xUnlock(p->empty, SQLITE_LOCK_NONE);
    } else if (p->apply != NULL && p->read_lock != 0) {
        base_shm_unlock_shared(p->apply->files.db, SLOT_WRITE);
        base_shm_unlock_shared(p->apply->files.db, p->read_lock);
        p->read_lock = 0;
    }
}

static int append(struct apply *a, const struct file_state *next,
                  const uint32_t *changed, uint32_t n_changed,
                  struct wal_state *state)
{
    int rv = apply_state(a, state);

    apply_expect(a, state);
    rv = rv == 0 ? apply_begin(a, next->pages) : rv;
    for (uint32_t i = 0; rv == 0 && i < n_changed; i++) {
        rv = apply_page(a, changed[i], next->images[changed[i] - 1]);
    }
    return rv == 0 ? apply_commit(a, state) : rv;
}

/* A program can hang until a repair has ended and has retired its WAL index. */
static bool was_replaced_by_repair(const struct program *p)
{
    return p->file->tamperings > 0 && !program_is_at_path(p) &&
           program_is_retired(p);
}

void program_commit(struct program *p, const struct file_state *next,
                    const uint32_t *changed, uint32_t n_changed,
                    struct wal_state *state)
{
    int rv = 0;

    memset(state, 0, sizeof *state);
    fs_as_program = true;
    if (p->apply != NULL) {
        rv = append(p->apply, next, changed, n_changed, state);
    } else {
        p->empty->pMethods->xWrite(p->empty, next->images,
                                   (int)(next->pages * SIM_PAGE), 0);
        p->empty->pMethods->xSync(p->empty, SQLITE_SYNC_NORMAL);
    }
    fs_as_program = false;
    if (rv != 0 && !p->file->tampered && !was_replaced_by_repair(p)) {
        violation(sim_now, "node %u db %u: a program cannot write its WAL: %s",
                  p->file->node->number + 1, p->file->place, err_str(rv));
    }
}

/* Unlike the node, SQLite also resets a WAL that is empty. */
bool program_truncate_wal(struct program *p)
{
    struct apply *a = p->apply;

    base_shm_unlock_shared(a->files.db, p->read_lock);
    if (apply_load(a) != 0) {
        return false;
    }
    if (a->h.frames == 0) {
        put_be32(a->h.salt, get_be32(a->h.salt) + 1);
        wal_index_publish(&a->index, &a->h);
    } else if (apply_reuse_wal(a) != 0 || a->h.frames > 0) {
        return false;
    }
    fs_as_program = true;
    (void)a->files.wal->pMethods->xTruncate(a->files.wal, 0);
    fs_as_program = false;
    return true;
}
