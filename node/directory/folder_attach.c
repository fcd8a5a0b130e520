/* A file is considered because a scan has found it, a program has asked for it,
 * or the cluster has a database for its path. Nothing happens if it is hosted
 * already. Otherwise these checks run in order:
 *
 * 1. The name must be valid and not excluded, unless it comes from the cluster.
 * 2. The content must be usable as a database. An unusable file at the path of
 *    one of the cluster's databases is saved under another name, if there are
 *    other nodes to fetch from.
 * 3. No other file may have the database's name, and the node must be within
 *    its limits.
 * 4. A file to be imported must be complete, and is switched to WAL mode. That
 *    needs a pause between transactions, so a locked file is tried again later,
 *    and reported after 10 s.
 *
 * The reason for a refusal is recorded in f->skipped. */
#include "node/directory/folder_attach.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/err.h"
#include "base/log.h"
#include "base/path.h"
#include "node/catalog/allowed_file.h"
#include "node/catalog/attach.h"
#include "node/catalog/db_group.h"
#include "node/catalog/descriptors.h"
#include "node/catalog/detach.h"
#include "node/copy/found_file.h"
#include "node/core/catalog.h"
#include "node/core/unattached.h"
#include "node/directory/folder.h"
#include "node/directory/folder_walk.h"
#include "node/directory/location.h"
#include "vfs/file/image/image.h"
#include "vfs/file/locked_files.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/uploads.h"

#define LOOK_US 1000u /* how long the loop waits for a locked file */
#define SAY_US 10000000u
/* A file no longer counts as locked if it was not seen locked for this long. */
#define PAUSED_US 1000000u

void folder_path_of(const struct folder *f, const char *file,
                    char path[FOLDER_PATH_BYTES])
{
    snprintf(path, FOLDER_PATH_BYTES, "%s/%s", f->root, file);
}

/* ---- files that programs keep locked ------------------------------------- */

bool folder_waits(struct node *n, char *why, size_t size)
{
    const struct folder *f = n->folder;

    if (n->db_dir_closed) {
        snprintf(why, size, "%s", f->fault);
        return true;
    }
    if (f == NULL || f->busy.last_us - f->busy.since_us < SAY_US ||
        n->env.now_us(n) - f->busy.last_us > PAUSED_US) {
        return false;
    }
    snprintf(why, size,
             "database %s is not replicated yet, because programs have kept a "
             "transaction open for %u s. It needs a pause between transactions",
             f->busy.name, SAY_US / 1000000u);
    return true;
}

/* Only one locked file is reported at a time, and only once. */
static void note_busy(struct folder *f, const char *name)
{
    uint64_t now = f->node->env.now_us(f->node);
    char why[TEXT_MAX];

    f->busy.count++;
    if (now - f->busy.last_us > PAUSED_US) {
        snprintf(f->busy.name, sizeof f->busy.name, "%s", name);
        f->busy.since_us = now;
        f->busy.said = false;
    }
    if (strcmp(f->busy.name, name) != 0) {
        return;
    }
    f->busy.last_us = now;
    if (!f->busy.said && folder_waits(f->node, why, sizeof why)) {
        f->busy.said = true;
        log_warn("not_attached", "db=%s why=\"%s\"", name, why);
    }
}

/* ---- one file ------------------------------------------------------------ */

const char *folder_name_refusal(const struct folder *f, const char *file)
{
    static const char *const reasons[] = {
        [FOLDER_FILE_OWN] = "Marmot reserves this name. Rename the file",
        [FOLDER_FILE_SQLITE] =
            "SQLite reserves names that end in -wal, -shm or -journal. Rename "
            "the file",
        [FOLDER_FILE_SAVED] =
            "it is a saved copy of a replaced or dropped database. Move it "
            "elsewhere to clear this warning",
        [FOLDER_FILE_TOO_LONG] =
            "its name is longer than 220 bytes, or its relative path is longer "
            "than 1023. Rename the file",
        [FOLDER_FILE_INVALID] =
            "its name contains a control character. Rename the file"};
    const char *why = reasons[folder_names_classify(file)];

    if (why == NULL && strchr(file, '/') != NULL &&
        f->node->options->subdirs_local) {
        return "it is in a subdirectory, and those stay local until all nodes "
               "are upgraded and have compared their files. See marmot status";
    }
    return why;
}

static const char *content_refusal(enum folder_content content)
{
    switch (content) {
    case FOLDER_CONTENT_ENCRYPTED:
        return "it appears to be encrypted. " DB_HEADER_ENCRYPTED_ADVICE;
    case FOLDER_CONTENT_PADDED:
        return "it has extra bytes after its last page. Run VACUUM on it "
               "without the library";
    case FOLDER_CONTENT_OTHER:
        return "it is not an SQLite database";
    default:
        return NULL;
    }
}

bool folder_is_hidden(const char *file)
{
    return file[0] == '.' || strstr(file, "/.") != NULL;
}

static bool is_being_renamed(const struct node *n, const char *name)
{
    const struct database *db = catalog_find(n, name);

    return db != NULL && db->m != NULL &&
           (strcmp(db->m->name, name) != 0 || location_is_outdated(n, db));
}

/* Returns why the file cannot be attached now, or NULL. */
static const char *state_refusal(struct folder *f, const char *file,
                                 const char *name, enum folder_source source)
{
    struct node *n = f->node;
    char path[FOLDER_PATH_BYTES];

    if (catalog_find(n, name) != NULL && !is_being_renamed(n, name)) {
        return "another file on this node has its database name. Rename the "
               "file, or run marmot rename for the other database";
    }
    folder_path_of(f, file, path);
    if (source == BY_CLUSTER || folder_walk_has_socket(path)) {
        return NULL;
    }
    if (folder_walk_content(path) == FOLDER_CONTENT_UNREADABLE) {
        return "the node cannot read it. If it is a database, give the node's "
               "user access (chmod g+rw), and check the node's limit of open "
               "files";
    }
    if (source == BY_SCAN && folder_is_hidden(file)) {
        return "it is a hidden file. It is replicated once a program opens it "
               "for writing through the library";
    }
    return NULL;
}

/* If the path of a known database holds a file that is not a database, the
 * local copy is corrupt. */
static bool save_unusable(struct folder *f, const char *path, const char *name)
{
    struct stat st;
    char aside[PATH_MAX];

    if (f->node->n_members < 2 || !db_group_all_read(f->node) ||
        lstat(path, &st) != 0 || !S_ISREG(st.st_mode) ||
        image_vacate(path, aside) != 0) {
        return false;
    }
    image_report_saved(name, aside);
    return true;
}

/* A program's request and the scan at the start do not wait on suspicion. */
static bool may_still_be_copied(const struct folder *f, const char *path,
                                enum folder_source source)
{
    return !folder_walk_has_socket(path) &&
           ((source == BY_SCAN && f->node->groups != NULL &&
             found_file_may_get_sidecars(path)) ||
            !found_file_is_complete(path));
}

static bool is_ready_for_import(struct folder *f, const char *path,
                                const char *name, enum folder_source source)
{
    if (!found_file_is_long_enough(path)) {
        return false;
    }
    if (may_still_be_copied(f, path, source)) {
        f->busy.count++; /* The scan examines a busy file again. */
        return false;
    }
    if (file_switch_to_wal(path, LOOK_US / (f->busy.count + 1)) == ERR_BUSY) {
        note_busy(f, name);
        return false;
    }
    return true;
}

/* A stopping node still applies its logs, but nothing would close a new socket.
 * The next start attaches the database. */
static bool must_wait(const struct node *n, const char *name, const char *path)
{
    return n->sessions_closed || n->db_dir_closed ||
           unattached_reserves(n, name, path);
}

/* Returns the same results as folder_consider(). */
static int attach(struct folder *f, const char *file, const char *name,
                  enum folder_source source, char why[FOLDER_WHY_BYTES])
{
    char path[FOLDER_PATH_BYTES];
    enum folder_content content;
    const char *refusal;
    struct database *db;
    bool was_hosted, known;

    folder_path_of(f, file, path);
    if (must_wait(f->node, name, path)) {
        return ERR_BUSY;
    }
    /* The node may have been down when a program removed the directory. */
    if (source == BY_CLUSTER && path_is_directory(path) &&
        db_group_all_read(f->node)) {
        location_remove_directory(f->node, file);
    }
    content = folder_walk_content(path);
    refusal = path_is_directory(path) ? "a directory is at the path of this "
                                        "database. Move or remove the directory"
                                      : content_refusal(content);
    if (refusal == NULL ||
        (source == BY_CLUSTER && save_unusable(f, path, name))) {
        refusal = state_refusal(f, file, name, source);
    }
    if (refusal != NULL) {
        snprintf(why, FOLDER_WHY_BYTES, "%s", refusal);
        return ERR_MISMATCH;
    }
    was_hosted = folder_walk_has_socket(path);
    known = was_hosted || catalog_group(f->node, name) != NULL ||
            (source == BY_CLUSTER && f->opening);
    if (descriptors_refuse(f->node, name, known, why, FOLDER_WHY_BYTES)) {
        return ERR_FULL;
    }
    if (is_being_renamed(f->node, name)) {
        return ERR_BUSY;
    }
    if (source != BY_CLUSTER && content == FOLDER_CONTENT_SQLITE &&
        !is_ready_for_import(f, path, name, source)) {
        return ERR_BUSY;
    }
    location_make_parents(f->node, path);
    if (attach_file(f->node, name, path, &db, why, FOLDER_WHY_BYTES) != 0) {
        if (!was_hosted && content == FOLDER_CONTENT_NONE) {
            detach_remove_socket(path);
        }
        return ERR_MISMATCH;
    }
    attach_to_directory(f->node, db, was_hosted, f->opening);
    log_info("attached", "db=%s path=%s", db->name, path);
    return 0;
}

struct database *folder_database_of(const struct folder *f, const char *file)
{
    char name[DB_NAME_MAX + 1], path[FOLDER_PATH_BYTES], real[PATH_MAX];
    struct database *db;

    folder_path_of(f, file, path);
    db = catalog_find_path(f->node, path);
    if (db != NULL || !folder_names_encode(file, name)) {
        return db;
    }
    db = catalog_find(f->node, name);
    return db != NULL && attach_path(path, real) == 0 &&
                   strcmp(real, db->path) == 0
               ? db
               : NULL;
}

/* The file may be hosted under another name, after a rename or through a link.
 */
static bool is_hosted(const struct folder *f, const char *file)
{
    char path[FOLDER_PATH_BYTES], real[PATH_MAX];

    folder_path_of(f, file, path);
    return catalog_find_path(f->node, path) != NULL ||
           (attach_path(path, real) == 0 &&
            (catalog_find_path(f->node, real) != NULL || locked_file_is(real) ||
             allowed_is_store(f->node, real)));
}

static int record(struct folder *f, const char *file, int rv, const char *why)
{
    if (rv != 0 && why[0] != '\0') {
        folder_skipped_add(&f->skipped, f->node->options->db_dir, file, why);
    } else {
        folder_queue_remove(&f->skipped, folder_queue_find(&f->skipped, file));
    }
    return rv;
}

/* A pattern does not affect a file that has been replicated before. */
static bool is_excluded(const struct folder *f, const char *file)
{
    char path[FOLDER_PATH_BYTES];

    folder_path_of(f, file, path);
    return directory_rules_exclude(&f->node->options->rules, file) &&
           !folder_walk_has_socket(path);
}

/* A program that cannot reach the node marks its new database. */
bool folder_is_left_to_mirror(const struct folder *f, const char *file)
{
    char path[FOLDER_PATH_BYTES];

    folder_path_of(f, file, path);
    return uploads_include(path) && managed_lacks_own_mark(path) != 0;
}

int folder_consider(struct folder *f, const char *file,
                    enum folder_source source, char why[FOLDER_WHY_BYTES])
{
    const char *refusal = folder_name_refusal(f, file);
    char name[DB_NAME_MAX + 1];

    if (is_hosted(f, file) ||
        (source == BY_SCAN && folder_is_left_to_mirror(f, file))) {
        return record(f, file, 0, "");
    }
    if (is_excluded(f, file)) {
        snprintf(why, FOLDER_WHY_BYTES,
                 "it matches -db-exclude. Restart the program with the current "
                 "library");
        return record(f, file, ERR_MISMATCH, "");
    }
    if (refusal != NULL) {
        snprintf(why, FOLDER_WHY_BYTES, "%s", refusal);
        return record(f, file, ERR_MISMATCH, why);
    }
    folder_names_encode(file, name);
    return record(f, file, attach(f, file, name, source, why), why);
}

int folder_attach_known(struct folder *f, const char *file, const char *name)
{
    char why[FOLDER_WHY_BYTES] = "";

    return record(
        f, file,
        is_hosted(f, file) ? 0 : attach(f, file, name, BY_CLUSTER, why), why);
}
