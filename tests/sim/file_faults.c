/* What programs, operators and disks do to database files, and what the manual
 * promises for each (FAILURES.md).
 *
 *   delete      The node restores the file.
 *   replace     The node saves the other file and restores the database.
 *   overwrite   The same.
 *   corrupt     The node fetches the page from a peer.
 *   import      The content becomes the database on all nodes, at most once.
 *   chmod       The node waits, and recovers without a restart.
 *   disk full   The same.
 *   reader      It keeps its snapshot permanently, and stops nobody.
 *
 * The first five destroy a copy. A cluster survives the loss of one copy of a
 * database, so they happen only while no other copy is affected, and the file
 * counts as `tampered` until the node has repaired it. */
#include "tests/sim/file_faults.h"

#include <fcntl.h>
#include <sqlite3.h>
#include <string.h>
#include <sys/stat.h>

#include "import/import_source.h"
#include "node/import/pending.h"
#include "replication/database.h"
#include "tests/sim/guest.h"
#include "vfs/file/apply_internal.h"

#define PAUSE_MAX_US (2 * SECOND)
#define JOB_PAUSE_MAX_US SECOND
#define PAUSE_CALLS_MAX 40
#define LASTS_MAX_US (8 * SECOND)
/* No page of the simulated databases uses this byte. */
#define UNUSED_BYTE 300

static struct inode *open_part(struct file *f, const char *suffix, int flags,
                               struct location *at)
{
    static char path[SIM_PATH_BYTES];
    struct inode *i = NULL;

    *at = file_location(f, suffix, path);
    (void)fs_open(at, flags, 0664, &i);
    return i;
}

void delete_part(struct file *f, const char *suffix)
{
    char path[SIM_PATH_BYTES];
    struct location at = file_location(f, suffix, path);

    fs_as_program = true;
    (void)fs_unlink(&at);
    fs_as_program = false;
}

static void write_file(struct file *f, const char *suffix,
                       const struct file_state *content)
{
    struct location at;
    struct inode *i;

    fs_as_program = true;
    i = open_part(f, suffix, O_RDWR | O_CREAT | O_TRUNC, &at);
    (void)fs_write(&at, i, content->images, (size_t)content->pages * SIM_PAGE,
                   0);
    (void)fs_sync(&at, i);
    inode_close(i);
    fs_as_program = false;
}

static void note(struct file *f, const char *what, enum file_fault fault)
{
    trace(f->node->sim, f->node->number + 1, what, f->place, 0, 0);
    f->node->sim->report.file_faults[fault]++;
}

/* After an orderly stop, a node counts as alive until the next check finds that
 * its loop has ended. Its files are already closed. */
static bool is_down(const struct sim_node *n)
{
    return !n->alive || n->ended;
}

/* Before it changes the files of a stopped node, an operator stops the programs
 * and removes the -wal and the -shm. */
static void prepare_if_down(struct file *f)
{
    if (is_down(f->node)) {
        file_stop_programs(f);
        delete_part(f, "-wal");
        delete_part(f, "-shm");
    }
}

void file_stop_programs(struct file *f)
{
    for (unsigned i = 0; i < guests_count(f->node->sim); i++) {
        if (f->node->guests[i] != NULL && f->node->guests[i]->db == f->place) {
            guest_kill(f->node->guests[i]);
        }
    }
    reader_end(f);
}

/* ---- faults that destroy a copy ------------------------------------------ */

void fault_delete(struct file *f, unsigned parts)
{
    static const char *const suffixes[FILE_PARTS] = {"", "-wal", "-shm"};

    note(f, "fault_delete", FAULT_DELETE);
    check_tampered(f);
    if (is_down(f->node)) {
        file_stop_programs(f);
    }
    for (unsigned i = 0; i < FILE_PARTS; i++) {
        if ((parts >> i & 1) != 0) {
            delete_part(f, suffixes[i]);
        }
    }
    check_deletion_reported(f);
}

void fault_replace(struct file *f, const struct file_state *content)
{
    char from[SIM_PATH_BYTES], to[SIM_PATH_BYTES];
    struct location source = file_location(f, ".moved", from);
    struct location target = file_location(f, "", to);

    note(f, "fault_replace", FAULT_REPLACE);
    check_tampered(f);
    prepare_if_down(f);
    write_file(f, ".moved", content);
    fs_as_program = true;
    (void)fs_rename(&source, &target);
    fs_as_program = false;
    check_must_keep(f, content);
}

/* Returns NULL if the node does not have the database open. */
static const struct apply *open_copy(const struct file *f)
{
    const struct database *db =
        f->node->alive ? node_db(f->node, f->place) : NULL;

    return db != NULL ? db->apply : NULL;
}

bool file_is_being_written(const struct file *f)
{
    const struct apply *open = open_copy(f);

    return open != NULL && open->stamp.writing;
}

void fault_overwrite(struct file *f, const struct file_state *content)
{
    note(f, "fault_overwrite", FAULT_OVERWRITE);
    check_tampered(f);
    prepare_if_down(f);
    write_file(f, "", content);
    if (!file_is_being_written(f)) {
        check_must_keep(f, content);
    }
}

void fault_corrupt(struct file *f, uint32_t page)
{
    note(f, "fault_corrupt", FAULT_CORRUPT);
    check_tampered(f);
    file_corrupt(f, page, UNUSED_BYTE);
}

void fault_write_while_down(struct file *f)
{
    struct program p = {0};
    struct file_state next;
    struct wal_state state;
    const uint32_t page = 2;

    if (f->writers > 0 || !program_open(&p, f, false) || p.apply == NULL) {
        program_close(&p);
        return;
    }
    note(f, "fault_write", FAULT_OVERWRITE);
    check_tampered(f);
    next = *program_sees(&p);
    pages_stamp(f->node->sim, &next);
    program_commit(&p, &next, &page, 1, &state);
    program_close(&p);
    file_sync(f);
    check_must_keep(f, &next);
}

static int take_page(void *arg, uint32_t number, const uint8_t *image)
{
    memcpy(((struct file_state *)arg)->images[number - 1], image, SIM_PAGE);
    return 0;
}

/* An import changes the header, and may enroll exactly these pages. */
static void note_recorded(struct sim *s, const char *raft_path,
                          const char *name, const struct pending_import *import)
{
    struct file_state recorded = {.pages = import->pages};
    char path[IMPORT_PATH_BYTES];

    (void)import_each_page(import_path(raft_path, name, IMPORT_CONTENT, path),
                           import, take_page, &recorded, &recorded.sum);
    check_brought(s, &recorded);
}

/* marmot recover works as the owner of the Raft directory. */
static void give_to_node(const char *raft_path, const char *name)
{
    char path[IMPORT_PATH_BYTES];
    struct location at;

    if (fs_locate(import_path(raft_path, name, IMPORT_CONTENT, path), &at) &&
        fs_find(at.directory, at.name) != NULL) {
        fs_find(at.directory, at.name)->uid = NODE_UID;
    }
}

/* This is what `marmot recover -from` does after its questions. */
void fault_import(struct file *f, const char *name,
                  const struct file_state *content)
{
    char path[SIM_PATH_BYTES], raft_path[16], why[TEXT_MAX];
    struct pending_import import;
    const struct import_source source = {.file = path};
    int rv;

    note(f, "fault_import", FAULT_IMPORT);
    check_tampered(f);
    check_brought(f->node->sim, content);
    write_file(f, ".import", content);
    (void)file_location(f, ".import", path);
    snprintf(raft_path, sizeof raft_path, "%u", f->node->number);
    fs_as_program = true;
    rv = import_draft(raft_path, name, &source, &import, why, sizeof why);
    if (rv != 0 || import_record(raft_path, name, &import) != 0) {
        violation(f->node->sim, "%s cannot be imported: %s", path, why);
    }
    note_recorded(f->node->sim, raft_path, name, &import);
    give_to_node(raft_path, name);
    fs_as_program = false;
    delete_part(f, ".import");
}

/* ---- faults that pass ---------------------------------------------------- */

static void set_modes(struct file *f, unsigned parts, mode_t mode)
{
    for (enum file_part k = FILE_PART_DB; k < FILE_PARTS; k++) {
        struct inode *i = file_inode(f, k);

        if (i != NULL && (parts >> k & 1) != 0) {
            i->uid = PROGRAM_UID;
            i->mode = S_IFREG | mode;
        }
    }
}

static void on_permitted(struct sim *s, void *data)
{
    struct file *f = *(struct file **)data;
    const struct apply *open = open_copy(f);

    trace(s, f->node->number + 1, "fault_permit", f->place, 0, 0);
    set_modes(f, FILE_ALL_PARTS, 0664);
    /* The node restores a deleted or replaced file with that file's mode. */
    if (open != NULL) {
        sqlite_vfs_inode(open->files.db)->mode = S_IFREG | 0664;
    }
}

void fault_chmod(struct file *f, unsigned parts, mode_t mode, uint64_t us)
{
    note(f, "fault_chmod", FAULT_CHMOD);
    set_modes(f, parts, mode);
    if (sim_now->now_us + us > f->forbidden_until_us) {
        f->forbidden_until_us = sim_now->now_us + us;
    }
    *(struct file **)sim_after(sim_now, us, on_permitted, sizeof f) = f;
}

void fault_disk_full(struct file *f, uint64_t us)
{
    note(f, "fault_full", FAULT_DISK_FULL);
    f->node->data_full_until_us = sim_now->now_us + us;
}

void fault_reader(struct file *f)
{
    if (reader_begin(f)) {
        note(f, "fault_reader", FAULT_READER);
    }
}

void file_prepare_start(struct file *f)
{
    delete_part(f, ".link"); /* A new database may have only one name. */
}

static void on_unlink(struct sim *s, void *data)
{
    (void)s;
    delete_part(*(struct file **)data, ".link");
}

static void add_link(struct file *f)
{
    char path[SIM_PATH_BYTES];
    struct location at = file_location(f, ".link", path);

    trace(sim_now, f->node->number + 1, "fault_link", f->place, 0, 0);
    fs_as_program = true;
    (void)fs_link(&at, file_inode(f, FILE_PART_DB));
    fs_as_program = false;
    *(struct file **)sim_after(sim_now, draw(sim_now, 3 * SECOND), on_unlink,
                               sizeof f) = f;
}

/* ---- choosing ------------------------------------------------------------ */

static bool hosts_databases(const struct sim_node *n)
{
    return !n->out && !n->witness;
}

bool files_are_intact(const struct sim *s)
{
    for (unsigned k = 0; k < s->n_nodes; k++) {
        for (unsigned i = 0; !s->nodes[k].out && i < SIM_DBS; i++) {
            if (s->nodes[k].files[i].tampered) {
                return false;
            }
        }
    }
    return true;
}

/* A node that is cut off may still have a database that has been dropped. */
static bool has_current_database(struct sim_node *n, unsigned place)
{
    unsigned current;

    (void)check_acknowledged(n->sim, place, &current);
    return node_has_copy(n, place) &&
           check_content(n->sim, node_db(n, place)) == current;
}

/* In runs with a small -absent-log-bytes, a database is often on one disk.
 * While two databases share a place, the peers may have only the other one. */
static bool has_other_copy(struct file *f)
{
    struct sim *s = f->node->sim;
    unsigned others = 0;

    if (f->tampered || s->plan.absent_log_bytes != 0 ||
        !path_is_member(f->node, f->place) || file_now(f)->pages == 0 ||
        (s->plan.members && operator_changes_members(s))) {
        return false;
    }
    for (unsigned k = 0; k < s->n_nodes; k++) {
        struct sim_node *n = &s->nodes[k];

        if (!n->out &&
            (n->disk.id.repair_term != 0 || n->files[f->place].tampered)) {
            return false;
        }
        others += n != f->node && hosts_databases(n) && !n->replica &&
                  !operator_changes_role(n) &&
                  has_current_database(n, f->place) &&
                  file_synced(&n->files[f->place])->pages > 0;
    }
    return others > 0;
}

static bool is_expendable(struct file *f)
{
    return (!f->node->alive || node_is_ready(f->node, f->place)) &&
           has_other_copy(f);
}

static void other_content(struct sim *s, struct file_state *content)
{
    pages_fill(s, content);
    if (chance(s, 1, 4)) {
        pages_set_rollback_mode(content);
    }
}

static void delete_some(struct file *f)
{
    static const unsigned parts[] = {FILE_ALL_PARTS,      FILE_ALL_PARTS,
                                     1u << FILE_PART_DB,  1u << FILE_PART_DB,
                                     1u << FILE_PART_WAL, 1u << FILE_PART_SHM};
    struct sim *s = f->node->sim;
    unsigned chosen = parts[draw(s, sizeof parts / sizeof parts[0])];

    fault_delete(f, chosen);
}

static void import_some(struct file *f)
{
    struct sim_node *n = f->node;
    const struct database *db = node_db(n, f->place);
    char name[DB_NAME_MAX + 1];
    struct file_state content;

    if (db == NULL || n->node.env.replica) {
        return;
    }
    memcpy(name, db->name, sizeof name);
    node_kill(n, false);
    other_content(n->sim, &content);
    fault_import(f, name, &content);
    node_start_after(n, draw(n->sim, SECOND));
}

static void destroy(struct file *f)
{
    struct sim *s = f->node->sim;
    uint64_t what = draw(s, 13);
    struct file_state content;

    other_content(s, &content);
    if (!f->node->alive && what % 3 == 0) {
        fault_write_while_down(f);
    } else if (what < 4) {
        delete_some(f);
    } else if (what < 6) {
        fault_replace(f, &content);
    } else if (what < 8) {
        fault_overwrite(f, &content);
    } else if (what < 10) {
        fault_corrupt(f, (uint32_t)draw_between(s, 1, file_now(f)->pages));
    } else {
        import_some(f);
    }
}

static void disturb(struct file *f)
{
    struct sim *s = f->node->sim;
    uint64_t what = draw(s, 9), us = draw(s, LASTS_MAX_US);

    if (what < 2) {
        unsigned parts = (unsigned)draw_between(s, 1, FILE_ALL_PARTS);

        fault_chmod(f, parts, what == 0 ? 0644 : 0600, us);
    } else if (what < 4) {
        fault_disk_full(f, us);
    } else if (what < 7) {
        fault_reader(f);
    } else if (what == 7 && f->node->alive) {
        trace(s, f->node->number + 1, "fault_socket", f->place, 0, 0);
        delete_part(f, chance(s, 1, 2) ? "-marmot" : "-marmot" SLOT_SUFFIX);
    } else if (node_has_copy(f->node, f->place) &&
               file_inode(f, FILE_PART_DB) != NULL && !s->plan.names) {
        add_link(f);
    }
}

struct pause_watch {
    struct file *file;
    uint64_t life;
};

/* Once the job has paused, a program opens the path, and may find it deleted.
 */
static void on_pause_watch(struct sim *s, void *data)
{
    const struct pause_watch *w = data;
    struct file *f = w->file;

    if (!s->faulty || f->node->life != w->life || f->node->mute) {
        return;
    }
    if (f->node->pause_in > 0) {
        *(struct pause_watch *)sim_after(s, 5 * MS, on_pause_watch, sizeof *w) =
            *w;
        return;
    }
    if (s->plan.files && has_other_copy(f) && chance(s, 1, 3)) {
        delete_some(f);
    }
    guest_restart(f->node->guests[f->place]);
}

void fault_pause_job(struct file *f)
{
    struct sim_node *n = f->node;
    struct sim *s = n->sim;

    if (s->plan.pauses && s->faulty && hosts_databases(n)) {
        n->pause_in = (unsigned)draw_between(s, 1, PAUSE_CALLS_MAX);
        n->pause_us = draw(s, JOB_PAUSE_MAX_US);
        *(struct pause_watch *)sim_after(s, 0, on_pause_watch,
                                         sizeof(struct pause_watch)) =
            (struct pause_watch){f, n->life};
    }
}

static struct file *any_file(struct sim *s)
{
    struct sim_node *n = &s->nodes[draw(s, s->n_nodes)];

    return &n->files[draw(s, SIM_DBS)];
}

static void on_fault(struct sim *s, void *data)
{
    struct file *f = any_file(s);

    (void)data;
    if (!s->faulty) {
        return;
    }
    if (chance(s, 1, 3)) {
        if (hosts_databases(f->node)) {
            disturb(f);
        }
    } else {
        for (unsigned i = 0; i < 6 && !is_expendable(f); i++) {
            f = any_file(s);
        }
        if (hosts_databases(f->node) && !f->node->mute && is_expendable(f)) {
            destroy(f);
        }
    }
    sim_after(s, draw(s, PAUSE_MAX_US), on_fault, 0);
}

void file_faults_begin(struct sim *s)
{
    sim_after(s, draw(s, PAUSE_MAX_US), on_fault, 0);
    tools_begin(s);
}

void file_faults_end(struct sim *s)
{
    for (unsigned k = 0; k < s->n_nodes; k++) {
        if (s->nodes[k].data_full_until_us > s->now_us) {
            s->nodes[k].data_full_until_us = s->now_us;
        }
    }
}
