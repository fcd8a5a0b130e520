/* Makes the local files equal to the *mirror*, the replicated database of files
 * (files_db.h). It reads the mirror's changes in the order of their versions,
 * in batches, and applies each *entry*:
 *
 * 1. For a deletion, it removes the path.
 * 2. If the local file has the same content, it sets only the attributes.
 * 3. If a large file has only grown, it appends the new bytes in place.
 * 4. Otherwise it writes a temporary file, and renames that into place.
 *
 * The local index (index.h) then records the result. A local file is replaced
 * or deleted only if the index shows that the mirror has had it. Any other file
 * is saved first (saved.h).
 *
 * While the program may be running, no file is changed. The entry is only
 * recorded, so that the next scan stores the local file in its place. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/invariant.h"
#include "base/sidecar.h"
#include "hosting/mirror/filter.h"
#include "hosting/mirror/state.h"

#define BATCH_FILES 512
#define BATCH_BYTES (16 << 20)

/* If this user cannot change the directory of `path`, replaces that with a new
 * copy, and returns true. */
/* NOLINTNEXTLINE(misc-no-recursion): the new copy can be changed */
static bool replace_parent(struct mirror *m, const char *path)
{
    char directory[MIRROR_PATH_BYTES], name[NAME_MAX];
    struct index_row row = {.path = ""};

    if (!tree_displace_parent(&m->tree, path, directory, name)) {
        return false;
    }
    saved_add_link(&m->state, &m->tree, directory, name);
    m->watcher.needs_scan = true; /* The index may be rolled back. */
    download_path(m, directory);
    while (index_next_below(&m->index, directory, &row)) {
        download_path(m, row.path);
    }
    return true;
}

/* Returns false if the mirror must leave the path alone. */
/* NOLINTNEXTLINE(misc-no-recursion) */
static bool inspect(struct mirror *m, const char *path, struct tree_file *f)
{
    ASSERT(!mirror_is_live(m));
    mirror_note_progress(m);
    if (mirror_skips_path(&m->options->rules, path)) {
        return false;
    }
    if (!tree_stat(&m->tree, path, f) && f->error == EACCES &&
        replace_parent(m, path)) {
        tree_stat(&m->tree, path, f);
    }
    if (f->error != 0 && f->error != ENOENT) {
        return tree_fail(&m->tree, "examine", path, f->error);
    }
    return !mirror_skips_file(&m->tree, f);
}

/* Returns true if the index shows that the file is a stored one. */
static bool is_stored(struct mirror *m, const struct tree_file *f,
                      struct index_row *row)
{
    return index_get(&m->index, f->path, row) && row->state == INDEX_STORED &&
           row->signature == f->signature;
}

/* A reboot leaves a stored file's content in doubt (index.c), but at worst it
 * is a corrupt copy of what the mirror has had. */
static bool is_expendable(struct mirror *m, const struct tree_file *f)
{
    struct index_row row;

    return mirror_refusal(f) == ENXIO ||
           (!m->index.position.diverged &&
            index_get(&m->index, f->path, &row) && row.state == INDEX_STORED &&
            (row.signature | 1) == f->signature);
}

/* A file that loses one of its names gets a new signature under the others. */
static void update_links(struct mirror *m, const struct tree_file *gone)
{
    struct index_row row = {.identity = gone->identity};
    struct tree_file f;

    while (!S_ISDIR(gone->st.st_mode) && gone->st.st_nlink > 1 &&
           index_next_link(&m->index, &row)) {
        if (row.signature == gone->signature &&
            tree_stat(&m->tree, row.path, &f) && f.identity == gone->identity) {
            row.signature = f.signature;
            index_put(&m->index, &row);
        }
    }
}

/* SQLite would apply a remaining log to the next file at the path. Returns true
 * if the database needs its log, which is then saved. */
static bool clear_sidecars(struct mirror *m, const struct tree_file *database)
{
    static const char *const suffixes[] = {SIDECAR_WAL, SIDECAR_JOURNAL,
                                           SIDECAR_SHM};
    char path[MIRROR_PATH_BYTES];
    struct tree_file f;
    bool busy;

    if (!mirror_is_sqlite(&m->tree, database)) {
        return false;
    }
    busy = mirror_is_busy_database(&m->tree, database);
    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        sidecar_path(path, sizeof path, database->path, suffixes[i]);
        if (!tree_stat(&m->tree, path, &f) || !S_ISREG(f.st.st_mode)) {
            continue;
        }
        if (busy) {
            saved_add(&m->state, &m->tree, path);
        } else {
            tree_remove(&m->tree, path, false);
        }
    }
    return busy;
}

/* NOLINTNEXTLINE(misc-no-recursion) */
static void remove_path(void *arg, const char *path)
{
    struct mirror *m = arg;
    struct tree_file f;

    if (file_path_is_top(path) || !inspect(m, path, &f) || f.error != 0) {
        /* Only the index changes. */
    } else if (replace_parent(m, path)) {
        remove_path(m, path);
    } else if (S_ISDIR(f.st.st_mode)) {
        int fd = tree_open_directory(&m->tree, path);

        if (fd >= 0) {
            tree_list(&m->tree, fd, path, remove_path, m);
        }
        tree_remove(&m->tree, path, true);
    } else {
        if (clear_sidecars(m, &f) || !is_expendable(m, &f)) {
            saved_add(&m->state, &m->tree, path);
        } else {
            tree_remove(&m->tree, path, false);
        }
        update_links(m, &f);
    }
    index_remove(&m->index, path);
}

static bool has_chunks(struct mirror *m, const struct file_entry *e)
{
    int fd = tree_open_file(&m->tree, e->path);
    bool same = true;

    if (fd < 0) {
        return false;
    }
    for (size_t i = 0; same && i < e->content_len / MIRROR_HASH_BYTES; i++) {
        same = file_entry_matches(e, i, fd, m->chunk);
    }
    close(fd);
    return same;
}

static bool has_content(struct mirror *m, const struct tree_file *f,
                        const struct file_entry *e, int64_t digest)
{
    struct file_entry link;
    struct index_row row;

    if (f->error != 0 || (f->st.st_mode & S_IFMT) != (e->mode & S_IFMT)) {
        return false;
    }
    if (S_ISLNK(e->mode)) {
        file_entry_init(&link, e->path, NULL);
        return tree_read_link(&m->tree, &link) &&
               link.content_len == e->content_len &&
               memcmp(link.content, e->content, e->content_len) == 0;
    }
    return S_ISDIR(e->mode) ||
           (f->st.st_size == e->size && !mirror_is_busy_database(&m->tree, f) &&
            ((is_stored(m, f, &row) && row.digest == digest) ||
             has_chunks(m, e)));
}

/* A directory's entry can be newer than the entries below it. */
/* NOLINTNEXTLINE(misc-no-recursion): those have their parents */
static void make_parents(struct mirror *m, const char *path)
{
    char parent[MIRROR_PATH_BYTES];
    struct tree_file f;

    for (const char *end = path; (end = strchr(end + 1, '/')) != NULL;) {
        snprintf(parent, sizeof parent, "%.*s", (int)(end - path), path);
        if (!tree_stat(&m->tree, parent, &f) || !S_ISDIR(f.st.st_mode)) {
            download_path(m, parent);
        }
    }
}

/* A small file may use the reserve, because it would hold up a takeover. `same`
 * says that the old file has the same content. */
/* NOLINTNEXTLINE(misc-no-recursion) */
static void write_file(struct mirror *m, const struct file_entry *e, bool same)
{
    struct tree *t = &m->tree;
    struct tree_file f;
    int fd, rv;

    if (e->size > MIRROR_CHUNK_BYTES) {
        tree_check_space(t->failure, t->path, e->size);
    }
    fd = tree_create_draft(t, e);
    if (fd >= 0) {
        rv = files_db_copy(&m->db, e, 0, fd);
        if (rv != 0) {
            tree_fail(t, "write", e->path, -rv);
        }
        tree_finish_draft(t, e, fd);
    }
    if (tree_stat(t, e->path, &f) && !same &&
        (S_ISDIR(f.st.st_mode) || !is_expendable(m, &f) ||
         mirror_is_busy_database(t, &f))) {
        remove_path(m, e->path);
    }
    tree_publish_draft(t, e->path);
    update_links(m, &f);
}

/* Returns a hash that ties a local file to the first whole chunks of `e`. */
static uint64_t hash_prefix(const struct tree_file *f,
                            const struct file_entry *e)
{
    size_t chunks = (size_t)(f->st.st_size / MIRROR_CHUNK_BYTES);

    return chunks > 0 && S_ISREG(e->mode) && f->st.st_size <= e->size &&
                   chunks * MIRROR_HASH_BYTES <= e->content_len
               ? XXH64(e->content, chunks * MIRROR_HASH_BYTES,
                       (uint64_t)f->signature)
               : 0;
}

static uint64_t *prefix_slot(struct mirror *m, const char *path)
{
    return &m->prefixes[hash_text(path) % MIRROR_PREFIXES];
}

/* A large file that has only grown is extended in place. Returns false if it
 * needs a new copy. */
static bool extend_file(struct mirror *m, const struct tree_file *f,
                        const struct file_entry *e)
{
    int64_t chunks = f->st.st_size / MIRROR_CHUNK_BYTES;
    uint64_t prefix = f->error == 0 ? hash_prefix(f, e) : 0;
    int fd, rv;

    if (prefix == 0 || prefix != *prefix_slot(m, e->path) ||
        f->st.st_size == e->size || f->st.st_nlink != 1 ||
        !is_expendable(m, f) ||
        !tree_check_space(&m->failure, m->tree.path, e->size - f->st.st_size) ||
        (fd = tree_open_to_extend(&m->tree, f)) < 0) {
        return false;
    }
    rv = lseek(fd, chunks * MIRROR_CHUNK_BYTES, SEEK_SET) < 0
             ? -errno
             : files_db_copy(&m->db, e, (size_t)chunks, fd);
    if (rv != 0) {
        tree_fail(&m->tree, "write", e->path, -rv);
    }
    tree_finish_draft(&m->tree, e, fd);
    return true;
}

static enum index_flaw find_flaw(struct mirror *m, const struct file_entry *e,
                                 const struct stat *st, enum owners_match match)
{
    if ((e->mode & ENTRY_OUTDATED) != 0) {
        return FLAW_OUTDATED;
    }
    if (match == OWNERS_UNKNOWN) {
        return FLAW_ACCOUNT;
    }
    if (match == OWNERS_EXACT &&
        (st->st_uid != e->uid || st->st_gid != e->gid)) {
        return FLAW_OWNER;
    }
    if (st->st_mode != (mode_t)e->mode) {
        return FLAW_MODE;
    }
    return (e->mode & ENTRY_HAS_ACL) != 0 && !tree_has_acl(&m->tree, e->path)
               ? FLAW_ACL
               : FLAW_NONE;
}

/* NOLINTNEXTLINE(misc-no-recursion) */
static void apply(struct mirror *m, struct file_entry *e)
{
    struct index_row row = {.digest = file_entry_digest(e)};
    enum owners_match match;
    struct tree_file f;
    bool same;

    if (e->mode == 0) {
        remove_path(m, e->path);
        return;
    }
    if (!inspect(m, e->path, &f)) {
        index_remove(&m->index, e->path);
        return;
    }
    if (f.error != 0) {
        make_parents(m, e->path);
    }
    match = owners_decode(&m->owners, &m->db, e);
    same = has_content(m, &f, e, row.digest);
    if (same && (tree_set_attributes(&m->tree, e) || S_ISDIR(e->mode))) {
        /* The file stays. */
    } else if (replace_parent(m, e->path)) {
        download_path(m, e->path);
        return;
    } else if (S_ISDIR(e->mode)) {
        remove_path(m, e->path);
        tree_make_directory(&m->tree, e);
    } else if (!extend_file(m, &f, e)) {
        write_file(m, e, same);
    }
    if (!tree_stat(&m->tree, e->path, &f)) {
        tree_fail(&m->tree, "examine", e->path, f.error);
    }
    if (hash_prefix(&f, e) != 0) {
        *prefix_slot(m, e->path) = hash_prefix(&f, e);
    }
    index_row_describe(&row, &f);
    row.error = find_flaw(m, e, &f.st, match);
    index_put(&m->index, &row);
}

/* NOLINTNEXTLINE(misc-no-recursion) */
void download_path(struct mirror *m, const char *path)
{
    struct file_entry e;

    files_db_get(&m->db, path, &e);
    apply(m, &e);
}

bool download_flawed(struct mirror *m)
{
    struct index_row row, after;

    for (int i = 0; i < BATCH_FILES; i++) {
        if (!index_find_flaw(&m->index, FLAW_ACCOUNT, &row)) {
            return false;
        }
        download_path(m, row.path);
        if (index_get(&m->index, row.path, &after) &&
            after.error == row.error) {
            return false;
        }
    }
    return true;
}

/* The source meets its own changes after a commit with an unknown outcome. Its
 * queues are at least as new. So is a refused file that outdates the entry. */
static bool is_needed(struct mirror *m, const struct file_entry *e)
{
    const struct index_position *p = &m->index.position;
    struct index_row row;

    if (!index_get(&m->index, e->path, &row)) {
        return e->mode != 0;
    }
    if (row.state != INDEX_STORED) {
        return !p->is_source && !mirror_is_live(m) &&
               (row.state != INDEX_REFUSED ||
                (e->mode != 0 ? (e->mode & ENTRY_OUTDATED) == 0
                              : e->version > p->compared));
    }
    return row.digest != file_entry_digest(e) ||
           (e->version <= p->compared && !mirror_is_live(m));
}

/* Records the entry with a signature that no file has, so that the next scan
 * stores the local file or its absence. */
static void overrule(struct mirror *m, const struct file_entry *e)
{
    struct index_row row = {.signature = SIGNATURE_UNKNOWN,
                            .digest = file_entry_digest(e)};

    memcpy(row.path, e->path, sizeof row.path);
    if (e->mode == 0 || mirror_skips_path(&m->options->rules, e->path)) {
        index_remove(&m->index, e->path);
    } else {
        index_put(&m->index, &row);
    }
    m->watcher.needs_scan = true;
}

bool download_changes(struct mirror *m)
{
    struct index_position *p = &m->index.position;
    struct file_entry e;
    int64_t bytes = 0;

    for (int i = 0; i < BATCH_FILES && bytes < BATCH_BYTES; i++) {
        if (p->copied == m->db.head.version ||
            !files_db_next_change(&m->db, p->copied, &e)) {
            p->copied = m->db.head.version;
            p->diverged = false;
            return !m->failure.set;
        }
        if (!is_needed(m, &e)) {
            /* Only the position changes. */
        } else if (mirror_is_live(m)) {
            overrule(m, &e);
        } else {
            apply(m, &e);
            bytes += S_ISREG(e.mode) && !m->failure.set ? e.size : 0;
        }
        p->copied = e.version;
    }
    return false;
}

void download_restart(struct mirror *m)
{
    struct index_row row = {.path = ""};

    while (index_next_below(&m->index, "", &row)) {
        if (mirror_skips_path(&m->options->rules, row.path) ||
            (row.state == INDEX_STORED &&
             files_db_mode(&m->db, row.path) == 0)) {
            if (mirror_is_live(m)) {
                index_remove(&m->index, row.path);
                m->watcher.needs_scan = true;
            } else {
                remove_path(m, row.path);
            }
        }
    }
    m->index.position.copied = 0;
    m->index.position.compared = m->db.head.version;
}
