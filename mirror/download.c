/* Makes the local files equal to the mirror. A local file is replaced or
 * deleted only if the index shows that the mirror has had it. Any other file is
 * saved first. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "mirror/filter.h"
#include "mirror/state.h"

#define BATCH_FILES 512
#define BATCH_BYTES (16 << 20)

/* Returns false if the mirror must leave the path alone. */
static bool inspect(struct mirror *m, const char *path, struct tree_file *f)
{
    mirror_note_progress(m);
    if (mirror_skips_path(&m->options->rules, path)) {
        return false;
    }
    if (!tree_stat(&m->tree, path, f) && f->error != ENOENT) {
        return tree_fail(&m->tree, "examine", path, f->error);
    }
    return !mirror_skips_file(&m->tree, f);
}

static bool is_expendable(struct mirror *m, const struct tree_file *f)
{
    struct index_row row;

    return !m->index.position.diverged && index_get(&m->index, f->path, &row) &&
           row.state == INDEX_STORED && row.signature == f->signature;
}

static void remove_path(void *arg, const char *path)
{
    struct mirror *m = arg;
    struct tree_file f;

    if (!inspect(m, path, &f) || f.error != 0) {
        /* Only the index changes. */
    } else if (S_ISDIR(f.st.st_mode)) {
        int fd = tree_open_directory(&m->tree, path);

        if (fd >= 0) {
            tree_list(&m->tree, fd, path, remove_path, m);
        }
        tree_remove(&m->tree, &f);
    } else if (is_expendable(m, &f)) {
        tree_remove(&m->tree, &f);
    } else {
        tree_save(&m->tree, path);
    }
    index_remove(&m->index, path);
}

static bool has_chunks(struct mirror *m, const struct file_entry *e)
{
    int fd = tree_open_file(&m->tree, e->path);
    uint8_t hash[MIRROR_HASH_BYTES];
    bool same = true;

    if (fd < 0) {
        return false;
    }
    for (size_t at = 0; same && at < e->content_len; at += sizeof hash) {
        ssize_t len = read(fd, m->chunk, sizeof m->chunk);

        file_chunk_hash(m->chunk, len > 0 ? (size_t)len : 0, hash);
        same = memcmp(hash, e->content + at, sizeof hash) == 0;
    }
    close(fd);
    return same;
}

static bool has_content(struct mirror *m, const struct tree_file *f,
                        const struct file_entry *e)
{
    struct file_entry link;

    if (f->error != 0 || (f->st.st_mode & S_IFMT) != (e->mode & S_IFMT)) {
        return false;
    }
    if (S_ISLNK(e->mode)) {
        file_entry_init(&link, e->path, NULL);
        return tree_read_link(&m->tree, &link) &&
               link.content_len == e->content_len &&
               memcmp(link.content, e->content, e->content_len) == 0;
    }
    return S_ISDIR(e->mode) || (f->st.st_size == e->size && has_chunks(m, e));
}

/* A directory's entry can be newer than the entries below it. */
static void make_parents(struct mirror *m, const char *path)
{
    char parent[MIRROR_PATH_BYTES];
    struct tree_file f;

    for (const char *end = path; (end = strchr(end + 1, '/')) != NULL;) {
        snprintf(parent, sizeof parent, "%.*s", (int)(end - path), path);
        if (!tree_stat(&m->tree, parent, &f) || !S_ISDIR(f.st.st_mode)) {
            remove_path(m, parent);
            tree_make_directory(&m->tree, parent);
        }
    }
}

/* A small file may use the reserve, because it would hold up a takeover. */
static void write_file(struct mirror *m, const struct file_entry *e)
{
    struct tree *t = &m->tree;
    struct tree_file f;
    int fd, rv;

    if (e->size > MIRROR_CHUNK_BYTES) {
        tree_check_space(t->failure, t->path, e->size);
    }
    fd = tree_create_draft(t, e);
    if (fd >= 0) {
        rv = files_db_copy(&m->db, e, fd);
        if (rv != 0) {
            tree_fail(t, "write", e->path, -rv);
        }
        tree_finish_draft(t, e, fd);
    }
    if (tree_stat(t, e->path, &f) &&
        (S_ISDIR(f.st.st_mode) || !is_expendable(m, &f))) {
        remove_path(m, e->path);
    }
    tree_publish_draft(t, e->path);
}

static void apply(struct mirror *m, const struct file_entry *e)
{
    struct index_row row = {.digest = file_entry_digest(e)};
    struct tree_file f;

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
    if (has_content(m, &f, e)) {
        tree_set_attributes(&m->tree, e);
    } else if (S_ISDIR(e->mode)) {
        remove_path(m, e->path);
        tree_make_directory(&m->tree, e->path);
        tree_set_attributes(&m->tree, e);
    } else {
        write_file(m, e);
    }
    if (!tree_stat(&m->tree, e->path, &f)) {
        tree_fail(&m->tree, "examine", e->path, f.error);
    }
    memcpy(row.path, e->path, sizeof row.path);
    row.signature = f.signature;
    row.ctime = f.st.st_ctime;
    index_put(&m->index, &row);
}

void download_path(struct mirror *m, const char *path)
{
    struct file_entry e;

    files_db_get(&m->db, path, &e);
    apply(m, &e);
}

/* The source meets its own changes after a commit with an unknown outcome. Its
 * queues are at least as new. */
static bool is_needed(struct mirror *m, const struct file_entry *e)
{
    struct index_row row;

    if (!index_get(&m->index, e->path, &row)) {
        return e->mode != 0;
    }
    return row.state == INDEX_STORED ? row.digest != file_entry_digest(e)
                                     : !m->index.position.is_source;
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
        if (is_needed(m, &e)) {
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
            remove_path(m, row.path);
        }
    }
    m->index.position.copied = 0;
    m->index.position.compared = m->db.head.version;
}
