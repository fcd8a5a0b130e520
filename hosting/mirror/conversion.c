/* Version 1.0.0 kept the index and the saved files inside the mirrored
 * directory, in MIRROR_STATE. This file moves them to the state directory. Each
 * step can be repeated after a crash. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/sidecar.h"
#include "hosting/mirror/state.h"

#define OLD_SAVED MIRROR_STATE "/" SAVED_DIRECTORY
/* This file existed from the program's start until its orderly exit. */
#define OLD_RUNNING MIRROR_STATE "/running"

/* Without the old index, all files are compared, so a failure loses nothing. */
static void copy_index(int from, int to)
{
    int error = saved_copy(from, INDEX_FILE SIDECAR_WAL, to);

    if (error == 0 || error == ENOENT) {
        (void)saved_copy(from, INDEX_FILE, to);
    }
}

bool conversion_begin(struct mirror *m)
{
    int old = tree_open_directory(&m->tree, MIRROR_STATE);

    if (old < 0) {
        return true;
    }
    if (flock(old, LOCK_EX | LOCK_NB) != 0 && errno == EAGAIN) {
        tree_fail_shared(&m->tree);
    } else if (faccessat(m->state.fd, INDEX_FILE, F_OK, 0) != 0 &&
               errno == ENOENT) {
        copy_index(old, m->state.fd);
    }
    close(old);
    return !m->failure.set;
}

/* Version 1.0.0 kept the changes made after an orderly exit, and left out
 * SQLite files and changes through hard links. Those are queued once. */
static void queue_changes(struct mirror *m)
{
    struct index_position *p = &m->index.position;

    index_begin(&m->index);
    if (p->is_source && !tree_has_marker(&m->tree, OLD_RUNNING)) {
        scan_changes(m, SCAN_RECORD, true);
        p->exited = true;
    }
    p->patterns = 0; /* All entries are applied again, for their attributes. */
    p->location = location_hash(m);
    p->is_from_1_0 = false;
    m->watcher.needs_scan = true;
    index_end(&m->index);
}

static void move_saved(void *arg, const char *path)
{
    struct mirror *m = arg;
    const char *target = path + strlen(OLD_SAVED "/");
    int fd = tree_open_directory(&m->tree, path);

    mirror_note_progress(m);
    if (fd >= 0) {
        tree_list(&m->tree, fd, path, move_saved, m);
        tree_remove(&m->tree, path, true);
    } else if (strcmp(path, OLD_SAVED) != 0 && strchr(target, '/') != NULL) {
        saved_add_as(&m->state, &m->tree, path, target);
    }
}

bool conversion_finish(struct mirror *m)
{
    static const char *const files[] = {
        MIRROR_STATE "/" INDEX_FILE, MIRROR_STATE "/" INDEX_FILE SIDECAR_WAL,
        MIRROR_STATE "/.marmot-draft", OLD_RUNNING};

    if (m->index.position.is_from_1_0) {
        queue_changes(m);
    }
    if (m->failure.set) {
        return false;
    }
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        tree_remove(&m->tree, files[i], false);
    }
    move_saved(m, OLD_SAVED);
    /* What cannot be moved stays, and must not keep the program from starting.
     */
    m->failure.set = false;
    return true;
}

bool conversion_has_left_files(const struct mirror *m)
{
    struct tree_file f;

    return tree_stat(&m->tree, OLD_SAVED, &f);
}
