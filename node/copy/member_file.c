/* The member file of a database (docs/FORMATS.md): that a local file is part of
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
#include "node/copy/enrollment_record.h"
#include "node/copy/member_record.h"
#include "node/import/pending.h"
#include "node/node.h"

static int read_file(const struct options *o, const char *name,
                     struct member_record *out)
{
    return member_record_read(o->raft_path, name, out, NULL, 0);
}

bool member_file_read(struct node *n, struct database *db)
{
    struct member_record r;
    char why[TEXT_MAX];
    int rv;

    if (db->copy.record.member) {
        return true;
    }
    rv = member_record_read(n->options->raft_path, db->name, &r, why,
                            sizeof why);
    if (rv == 0) {
        bool same = uuid_equal(&r.database, &db->m->uuid);
        r.copy.member &= same;
        r.copy.noted.valid &= r.copy.member;
        r.copy.coming.valid &= same;
        if (db->copy.record.coming.valid) { /* See resume_identify_file(). */
            r.copy.coming = db->copy.record.coming;
        }
        copy_recorded(db, &r.copy);
    } else if (rv != ERR_NOT_FOUND && log_once(&db->files.failure_log)) {
        log_error("member_file", "db=%s why=\"%s\"", db->name, why);
    }
    return rv == 0 || rv == ERR_NOT_FOUND;
}

/* Returns the checksum of the foreign file that an image will replace, or 0. */
static uint64_t replaced_checksum(const struct database *db,
                                  const struct copy_record *r)
{
    return !r->member && db->copy.fetch.installed_us == 0 &&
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

static void print_member(FILE *f, const struct uuid *of,
                         const struct database *db, const struct copy_record *r,
                         const char *path)
{
    char cluster[UUID_TEXT_BYTES], uuid[UUID_TEXT_BYTES];

    uuid_text(of, cluster);
    uuid_text(&db->m->uuid, uuid);
    fprintf(f, "cluster %s\n%s %s\npath %s\n", cluster,
            r->member ? "database" : "expects", uuid, path);
    if (db->copy.page_size != 0) {
        fprintf(f, "page_size %" PRIu32 "\n", db->copy.page_size);
    }
    print_state(f, "state", &r->noted);
    print_state(f, "coming", &r->coming);
    if (replaced_checksum(db, r) != 0) {
        fprintf(f, "replaces %016" PRIx64 "\n", db->checksum.sum);
    }
}

void member_file_print(FILE *f, struct node *n, const struct database *db,
                       const char *path)
{
    struct uuid of = groups_cluster(n->groups);

    print_member(f, &of, db, &db->copy.record, path);
}

/* The copy learns of the record only once it is on the disk. */
static bool save_member(struct node *n, struct database *db,
                        const struct copy_record *r)
{
    char path[MEMBER_PATH_BYTES];
    struct uuid of =
        n->groups != NULL ? groups_cluster(n->groups) : n->last_cluster;
    int rv;
    FILE *f;

    member_record_path(n->options->raft_path, db->name, path);
    if (n->member_paths.by_path.count > 2 * DATABASES_MAX) {
        member_paths_close(&n->member_paths); /* Most of it is out of date. */
    }
    member_paths_add(&n->member_paths, db->path, db->name);
    f = new_file_begin(path);
    rv = f == NULL ? -errno : 0;
    if (f != NULL) {
        print_member(f, &of, db, r, db->path);
        FAILPOINT("file.member");
        rv = new_file_end(f, path);
    }
    if (rv != 0) {
        log_warn("member_file",
                 "db=%s path=%s why=\"cannot write the file: %s. Check the "
                 "free space and the permissions of -raft-path\"",
                 db->name, path, err_str(rv));
        return false;
    }
    copy_recorded(db, r);
    enrollment_record_remove(n->options->raft_path, db);
    db->files.cluster = of;
    db->files.replaces = replaced_checksum(db, r);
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

    return save_member(n, db, &r);
}

bool member_file_expect(struct node *n, struct database *db,
                        const struct db_version *version)
{
    struct copy_record r = db->copy.record;

    r.coming = (struct db_noted){true, *version};
    return save_member(n, db, &r);
}

void member_file_forget(const struct options *o, const char *name)
{
    char path[MEMBER_PATH_BYTES];

    member_record_path(o->raft_path, name, path);
    unlink(path);
    import_remove(o->raft_path, name);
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

/* A corrupt file affects only the database that it is named after. */
static int index_path(void *arg, const char *name)
{
    struct node *n = arg;
    struct member_record r;
    int rv = read_file(n->options, name, &r);

    if (rv == 0) {
        member_paths_add(&n->member_paths, r.path, name);
    }
    return rv == ERR_NOT_FOUND || rv == ERR_CORRUPT ? 0 : rv;
}

/* Finds a member file that has `path`, but not the name `own`. Returns 0,
 * ERR_NOT_FOUND, or the error that prevented the search. */
static int find_path(struct node *n, const char *path, const char *own,
                     char *name, struct member_record *out)
{
    int rv;

    if (!n->member_paths.loaded) {
        member_paths_open(&n->member_paths);
        rv = member_record_each(n->options->raft_path, index_path, n);
        if (rv != 0) {
            member_paths_close(&n->member_paths);
            return rv;
        }
    }
    for_each_hashed (l, &n->member_paths.by_path, hash_text(path)) {
        snprintf(name, DB_NAME_MAX + 1, "%s",
                 LIST_ENTRY(l, struct member_path, by_path)->name);
        rv = strcmp(name, own) == 0 ? ERR_NOT_FOUND
                                    : read_file(n->options, name, out);
        if (rv == 0 ? strcmp(out->path, path) == 0 : rv != ERR_NOT_FOUND) {
            return rv;
        }
    }
    return ERR_NOT_FOUND;
}

int member_file_release_path(struct node *n, const char *path, const char *own)
{
    char name[DB_NAME_MAX + 1];
    struct member_record other;
    int rv = find_path(n, path, own, name, &other);

    if (rv == 0) {
        member_file_forget(n->options, name);
    }
    return rv == ERR_NOT_FOUND ? 0 : rv;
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

/* It may have been written before the cluster had a name. */
bool member_file_is_of_cluster(struct node *n, const struct database *db)
{
    struct uuid known = groups_cluster(n->groups);
    const struct uuid *of = &db->files.cluster;

    return uuid_is_none(of) || uuid_equal(of, &known) ||
           groups_was_cluster(n->groups, of);
}

bool member_file_was_not_replaced(const struct database *db)
{
    return db->files.replaces != 0 && db->files.replaces == db->checksum.sum;
}

int member_file_look_up(struct node *n, struct database *db, char *why,
                        size_t size)
{
    char name[DB_NAME_MAX + 1];
    struct member_record r, other;
    int rv = member_record_read(n->options->raft_path, db->name, &r, why, size);

    if (rv != 0 && rv != ERR_NOT_FOUND) {
        return rv;
    }
    /* A database that is attached by a command keeps the given name. */
    if (n->groups == NULL &&
        (rv != 0 || (r.path[0] != '\0' && strcmp(r.path, db->path) != 0))) {
        rv = find_path(n, db->path, db->name, name, &other);
        if (rv == 0) {
            log_warn("renamed",
                     "db=%s to=%s path=%s why=\"the database has this name in "
                     "the cluster. Update the flag, or run marmot rename\"",
                     db->name, name, db->path);
            memcpy(db->name, name, sizeof name);
            r = other;
        } else if (rv != ERR_NOT_FOUND) {
            snprintf(why, size,
                     "cannot read %s/*.member: %s. Check the permissions and "
                     "the disk",
                     n->options->raft_path, err_str(rv));
            return rv;
        }
    }
    db->follows = r.database;
    db->files.cluster = r.cluster;
    db->files.replaces = r.replaces;
    return enrollment_record_load(n->options->raft_path, db, why, size);
}

bool member_file_rename(struct node *n, struct database *db, const char *name)
{
    char old[DB_NAME_MAX + 1], path[MEMBER_PATH_BYTES];
    struct member_record said;
    bool known = read_file(n->options, db->name, &said) != ERR_NOT_FOUND;

    if (!member_file_read(n, db)) {
        return false;
    }
    memcpy(old, db->name, sizeof old);
    snprintf(db->name, sizeof db->name, "%s", name);
    if (known && !save_member(n, db, &db->copy.record)) {
        memcpy(db->name, old, sizeof old);
        return false;
    }
    FAILPOINT("move.renamed");
    if (known) {
        member_record_path(n->options->raft_path, old, path);
        unlink(path);
    }
    return true;
}

void member_file_disregard(struct database *db)
{
    db->files.disregarded = db->follows;
    db->follows = (struct uuid){{0}};
}

void member_file_reconsider(struct database *db)
{
    if (uuid_is_none(&db->follows)) {
        db->follows = db->files.disregarded;
    }
}
