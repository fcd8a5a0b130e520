/* The member file of a database (FORMATS.md): that a local file is part of
 * a database of the cluster, and where it stood, so that after a crash it is
 * repaired, and never compared as a stranger.
 *
 * It is called by the name that the database has here. When that changes, the
 * flags of the next start may still name the old one: then the path tells. */
#include "node/copy/member_file.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/new_file.h"
#include "base/path.h"
#include "base/probe.h"
#include "node/copy/db_state.h"
#include "node/copy/member_record.h"
#include "node/core/catalog.h"
#include "node/import/pending.h"
#include "node/node.h"

static int read_file(const struct options *o, const char *name,
                     struct member_record *out)
{
    return member_record_read(o->raft_path, name, out, NULL, 0);
}

/* Returns the checksum of the foreign file that an image will replace, or 0. */
static uint64_t replaced_checksum(const struct database *db,
                                  const struct copy_record *r)
{
    return !r->member && !copy_is_leaving(db) &&
                   db->copy.fetch.installed_us == 0 &&
                   copy_has_content(&db->copy)
               ? db->checksum.sum
               : 0;
}

static void print_state(FILE *f, const char *word, const struct db_noted *s)
{
    const struct db_version *v = &s->version;

    if (s->valid) {
        fprintf(f, "%s %" PRIu64 " %016" PRIx64 " %016" PRIx64 " %" PRIu32 "\n",
                word, v->position.txid, v->position.hash, v->checksum,
                v->pages);
    }
}

/* A follower's directory can be copied to another path. */
static const char *recorded_path(const struct node *n, const char *path)
{
    char parent[PATH_MAX];
    const char *relative =
        node_is_follower(n)
            ? path_below(path, path_directory(n->options->raft_path, parent))
            : NULL;

    return relative != NULL ? relative : path;
}

void member_file_print(FILE *f, const struct node *n, const struct database *db,
                       const struct copy_record *r, const char *path)
{
    char cluster[UUID_TEXT_BYTES], uuid[UUID_TEXT_BYTES];
    /* The record of a proposed database names no real cluster. */
    struct uuid of = db->m == NULL ? db->proposed : node_cluster(n);

    uuid_text(&of, cluster);
    uuid_text(db->m != NULL ? &db->m->uuid : &db->proposed, uuid);
    fprintf(f, "cluster %s\n%s %s\npath %s\n%s", cluster,
            r->member ? "database" : "expects", uuid, recorded_path(n, path),
            db->m != NULL ? "" : "proposed\n");
    if (db->copy.page_size != 0 && !copy_is_dropped(&db->copy)) {
        fprintf(f, "page_size %" PRIu32 "\n", db->copy.page_size);
    }
    print_state(f, "state", &r->noted);
    print_state(f, "coming", &r->coming);
    if (replaced_checksum(db, r) != 0) {
        fprintf(f, "replaces %016" PRIx64 "\n", db->checksum.sum);
    }
    if (db->m != NULL && uuid_equal(&db->files->chmod.of, &db->m->uuid)) {
        fprintf(f, "chmod %" PRIu64 " %" PRIo32 "\n", db->files->chmod.applied,
                db->files->chmod.mode);
    }
}

/* The copy learns of the record only once it is on the disk. */
static bool save_member(struct node *n, struct database *db,
                        const struct copy_record *r)
{
    char path[MEMBER_PATH_BYTES];
    int rv;
    FILE *f;

    member_record_path(n->options->raft_path, db->name, path);
    f = new_file_begin(path);
    rv = f == NULL ? -errno : 0;
    if (f != NULL) {
        member_file_print(f, n, db, r, db->path);
        FAILPOINT("file.member");
        rv = new_file_end(f, path);
    }
    db->member_error = rv;
    if (rv != 0) {
        log_warn("member_file",
                 "db=%s path=%s why=\"cannot write the file: %s. Check the "
                 "free space and the permissions of -raft-path\"",
                 db->name, path, err_str(rv));
        return false;
    }
    copy_recorded(db, r);
    db->files->has_moved = false;
    db->files->cluster = node_cluster(n);
    db->files->replaces = replaced_checksum(db, r);
    return true;
}

bool member_file_write(struct node *n, struct database *db)
{
    struct copy_record r = db->copy.record;

    r.member = true;
    return save_member(n, db, &r);
}

bool member_file_note(struct node *n, struct database *db)
{
    struct copy_record r = {.member = true, .noted = {true, db->copy.at}};

    if (db->fetch != NULL) {
        r.coming = db->copy.record.coming; /* An install may be running. */
    }
    return save_member(n, db, &r);
}

bool member_file_expect(struct node *n, struct database *db,
                        const struct db_version *version)
{
    struct copy_record r = db->copy.record;

    r.coming = (struct db_noted){true, *version};
    return save_member(n, db, &r);
}

bool member_file_propose(struct node *n, struct database *db,
                         const struct uuid *id)
{
    const struct uuid before = db->proposed;

    db->proposed = *id;
    if (!save_member(n, db, &(struct copy_record){0})) {
        db->proposed = before;
        return false;
    }
    return true;
}

/* The hashes describe the file, whatever database it is going to follow. */
static void remove_record(const struct options *o, const char *name)
{
    char path[MEMBER_PATH_BYTES];

    member_record_path(o->raft_path, name, path);
    unlink(path);
}

static void remove_file(const struct options *o, const char *name)
{
    char path[MEMBER_PATH_BYTES];

    remove_record(o, name);
    member_record_hashes_path(o->raft_path, name, path);
    unlink(path);
}

void member_file_forget(const struct options *o, const char *name)
{
    remove_file(o, name);
    import_remove(o->raft_path, name);
}

void member_file_dropped(struct node *n, struct database *db)
{
    char from[MEMBER_PATH_BYTES], to[MEMBER_PATH_BYTES];

    if (uuid_is_none(&db->catalog.stem) ||
        !member_file_propose(n, db, &db->catalog.stem)) {
        remove_file(n->options, db->name);
    } else if (catalog_find(n, db->copy.successor) == NULL) {
        member_record_path(n->options->raft_path, db->name, from);
        member_record_path(n->options->raft_path, db->copy.successor, to);
        (void)rename(from, to);
    }
    import_remove(n->options->raft_path, db->name);
}

void member_file_withdraw(const struct node *n, struct database *db)
{
    if (!uuid_is_none(&db->proposed)) {
        remove_record(n->options, db->name);
        db->proposed = (struct uuid){{0}};
    }
}

/* If a restart abandons the import, the drop must still apply to the file. */
void member_file_disregard(const struct node *n, struct database *db)
{
    if (db->import == NULL) {
        remove_record(n->options, db->name);
    }
    db->follows = (struct uuid){{0}};
    copy_recorded(db, &(struct copy_record){0});
}

void member_file_retarget(struct database *db, const struct uuid *id)
{
    db->follows = *id;
}

/* ---- at the start -------------------------------------------------------- */

bool member_file_was_at(const struct options *o, const struct database *db,
                        char old[PATH_MAX])
{
    struct member_record said;

    if (read_file(o, db->name, &said) != 0 || said.path[0] == '\0' ||
        strcmp(said.path, db->path) == 0 || access(said.path, F_OK) != 0) {
        return false;
    }
    memcpy(old, said.path, sizeof said.path);
    return true;
}

struct search {
    const struct node *node;
    const char *path, *own;
    char name[DB_NAME_MAX + 1];
    struct member_record record;
};

/* A corrupt file affects only the database that it is named after. */
static int compare_path(void *arg, const char *name)
{
    struct search *s = arg;
    int rv = strcmp(name, s->own) == 0 || catalog_find(s->node, name) != NULL
                 ? ERR_NOT_FOUND
                 : read_file(s->node->options, name, &s->record);

    if (rv != 0) {
        return rv == ERR_NOT_FOUND || rv == ERR_CORRUPT ? 0 : rv;
    }
    snprintf(s->name, sizeof s->name, "%s", name);
    return strcmp(s->record.path, s->path) == 0;
}

int member_file_release_path(struct node *n, const char *path, const char *own)
{
    struct search s = {.node = n, .path = path, .own = own};
    int rv = member_record_each(n->options->raft_path, compare_path, &s);

    if (rv > 0) {
        member_file_forget(n->options, s.name);
    }
    return rv > 0 ? 0 : rv;
}

void member_file_claim_path(struct node *n, struct database *db)
{
    struct member_record said;
    bool its = (read_file(n->options, db->name, &said) == 0 &&
                strcmp(said.path, db->path) == 0) ||
               member_file_write(n, db);

    if (its) {
        (void)member_file_release_path(n, db->path, db->name);
    }
}

struct uuid member_file_cluster(const struct database *db)
{
    return db->files->cluster;
}

/* It may have been written before the cluster had a name. */
bool member_file_is_of_cluster(struct node *n, const struct database *db)
{
    struct uuid known = groups_cluster(n->groups);
    const struct uuid *of = &db->files->cluster;

    return uuid_is_none(of) || uuid_equal(of, &known) ||
           groups_was_cluster(n->groups, of);
}

bool member_file_was_not_replaced(const struct database *db)
{
    return db->files->replaces != 0 && db->files->replaces == db->checksum.sum;
}

/* If a member file of another name has the path, `db` takes that name. */
static int load_by_path(const struct node *n, struct database *db,
                        struct member_record *out, char *why, size_t size)
{
    struct search s = {.node = n, .path = db->path, .own = db->name};
    int rv = member_record_each(n->options->raft_path, compare_path, &s);

    if (rv > 0) {
        log_warn("renamed",
                 "db=%s to=%s path=%s why=\"the database has this name in "
                 "the cluster. Update the flag, or run marmot rename\"",
                 db->name, s.name, db->path);
        memcpy(db->name, s.name, sizeof s.name);
        *out = s.record;
    } else if (rv < 0) {
        snprintf(why, size,
                 "cannot read %s/*.member: %s. Check the permissions and the "
                 "disk",
                 n->options->raft_path, err_str(rv));
    }
    return rv > 0 ? 0 : rv;
}

struct uuid member_file_followed(const struct node *n, const char *name,
                                 const char *path)
{
    struct search s = {.node = n, .path = path, .own = name};
    struct member_record named;
    bool has_named = read_file(n->options, name, &named) == 0;

    if ((!has_named || strcmp(named.path, path) != 0) &&
        member_record_each(n->options->raft_path, compare_path, &s) > 0) {
        return s.record.database;
    }
    return has_named ? named.database : (struct uuid){{0}};
}

int member_file_load(const struct node *n, struct database *db,
                     bool name_may_be_old, char *why, size_t size)
{
    const char *directory = n->options->raft_path;
    char obsolete[MEMBER_PATH_BYTES];
    struct member_record r;
    int rv = member_record_read(directory, db->name, &r, why, size);

    if (rv == ERR_NOT_FOUND ||
        (r.path[0] != '\0' && strcmp(r.path, db->path) != 0)) {
        rv = name_may_be_old ? load_by_path(n, db, &r, why, size) : 0;
    }
    if (r.proposed) {
        db->proposed = r.database;
    } else {
        db->follows = r.database;
        db->files->cluster = r.cluster;
    }
    db->files->has_moved = r.path[0] != '\0' && strcmp(r.path, db->path) != 0;
    db->files->replaces = r.replaces;
    if (r.has_chmod) {
        db->files->chmod = r.chmod;
        db->files->chmod.of = r.database;
    }
    /* A follower's source may have lost those states. */
    r.copy.noted.valid &= r.copy.member && !node_is_follower(n);
    r.copy.coming.valid &= !node_is_follower(n);
    copy_recorded(db, &r.copy);
    /* Release 0.9.0 leaves this file if it crashes during an enrollment. */
    snprintf(obsolete, sizeof obsolete, "%s/%s.enrolling", directory, db->name);
    unlink(obsolete);
    /* Release 1.3.0 leaves this one after any crash. */
    snprintf(obsolete, sizeof obsolete, "%s/%s.crash-hashes", directory,
             db->name);
    unlink(obsolete);
    return rv;
}

/* The record gets the current path first, by which a start finds it. */
bool member_file_rename(struct node *n, struct database *db, const char *name)
{
    char from[MEMBER_PATH_BYTES], to[MEMBER_PATH_BYTES];

    member_record_path(n->options->raft_path, db->name, from);
    member_record_path(n->options->raft_path, name, to);
    if (probe_path(from) != ERR_NOT_FOUND &&
        (!save_member(n, db, &db->copy.record) || rename(from, to) != 0)) {
        return false;
    }
    (void)folder_sync_of(to); /* The id is valid under either name. */
    member_record_hashes_path(n->options->raft_path, db->name, from);
    member_record_hashes_path(n->options->raft_path, name, to);
    (void)rename(from, to);
    FAILPOINT("move.renamed");
    snprintf(db->name, sizeof db->name, "%s", name);
    return true;
}
