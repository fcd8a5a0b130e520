/* The member file of a database (docs/FORMATS.md): that a local file is part of
 * a database of the cluster, and where it stood, so that after a crash it is
 * repaired, and never compared as a stranger.
 *
 * It is called by the name that the database has here. When that changes, the
 * flags of the next start may still name the old one: then the path tells. */
#include "node/copy/member_file.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/new_file.h"
#include "node/copy/recover_order.h"
#include "node/node.h"

#define SUFFIX ".member"
#define FILE_PATH_BYTES (PATH_MAX + 200)
#define LINE_BYTES (PATH_MAX + 16)

static void member_path(const struct options *o, const char *name, char *out)
{
    snprintf(out, FILE_PATH_BYTES, "%s/%s" SUFFIX, o->raft_path, name);
}

static void read_state(struct db_noted *to, const char *text)
{
    struct db_version *v = &to->version;

    to->valid = sscanf(text, "%" SCNu64 " %" SCNx64 " %" SCNx64 " %" SCNu32,
                       &v->position.txid, &v->position.hash, &v->checksum,
                       &v->pages) == 4;
}

static bool names(const char *line, const char *word, const char *uuid)
{
    size_t len = strlen(word);

    return strncmp(line, word, len) == 0 && strstr(line + len, uuid) != NULL;
}

void member_file_read(struct node *n, struct database *db)
{
    char path[FILE_PATH_BYTES], line[LINE_BYTES], want[UUID_TEXT_BYTES];
    struct copy_record r = db->copy.record;
    bool expects = false;
    FILE *f;

    member_path(n->options, db->name, path);
    f = r.member ? NULL : fopen(path, "re");
    if (f == NULL) {
        return;
    }
    uuid_text(&db->m->uuid, want);
    while (fgets(line, sizeof line, f) != NULL) {
        r.member = r.member || names(line, "database ", want);
        expects = expects || names(line, "expects ", want);
        if (strncmp(line, "state ", 6) == 0) {
            read_state(&r.noted, line + 6);
        } else if (strncmp(line, "coming ", 7) == 0) {
            read_state(&r.coming, line + 7);
        }
    }
    fclose(f);
    r.noted.valid = r.noted.valid && r.member;
    r.coming.valid = r.coming.valid && (r.member || expects);
    copy_recorded(db, &r);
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
                         const struct database *db, const struct copy_record *r)
{
    char cluster[UUID_TEXT_BYTES], uuid[UUID_TEXT_BYTES];

    uuid_text(of, cluster);
    uuid_text(&db->m->uuid, uuid);
    fprintf(f, "cluster %s\n%s %s\npath %s\n", cluster,
            r->member ? "database" : "expects", uuid, db->path);
    if (db->copy.page_size != 0) {
        fprintf(f, "page_size %" PRIu32 "\n", db->copy.page_size);
    }
    print_state(f, "state", &r->noted);
    print_state(f, "coming", &r->coming);
    if (!r->member && db->copy.fetch.installed_us == 0 &&
        copy_has_content(&db->copy)) {
        fprintf(f, "replaces %016" PRIx64 "\n", db->checksum.sum);
    }
}

/* The copy learns of the record only once it is on the disk. */
static bool save_member(struct node *n, struct database *db,
                        const struct copy_record *r)
{
    char path[FILE_PATH_BYTES];
    struct uuid of =
        n->groups != NULL ? groups_cluster(n->groups) : n->last_cluster;
    int rv;
    FILE *f;

    member_path(n->options, db->name, path);
    if (n->member_paths.by_path.count > 2 * DATABASES_MAX) {
        member_paths_close(&n->member_paths); /* Most of it is out of date. */
    }
    member_paths_add(&n->member_paths, db->path, db->name);
    f = new_file_begin(path);
    rv = f == NULL ? -errno : 0;
    if (f != NULL) {
        print_member(f, &of, db, r);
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
    char path[FILE_PATH_BYTES];

    member_path(o, name, path);
    unlink(path);
    order_remove(o->raft_path, name);
}

/* ---- at the start -------------------------------------------------------- */

/* What a member file says, as text; "" where it does not. */
struct said {
    char cluster[UUID_TEXT_BYTES];
    char uuid[UUID_TEXT_BYTES];
    char path[PATH_MAX];
    uint64_t replaces; /* It is 0 if the file does not have that line. */
};

static void read_said(FILE *f, struct said *out)
{
    char line[LINE_BYTES];

    memset(out, 0, sizeof *out);
    while (fgets(line, sizeof line, f) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        if (strncmp(line, "cluster ", 8) == 0) {
            snprintf(out->cluster, sizeof out->cluster, "%.36s", line + 8);
        } else if (strncmp(line, "database ", 9) == 0 ||
                   strncmp(line, "expects ", 8) == 0) {
            snprintf(out->uuid, sizeof out->uuid, "%s", strchr(line, ' ') + 1);
        } else if (strncmp(line, "replaces ", 9) == 0) {
            out->replaces = strtoull(line + 9, NULL, 16);
        } else if (strncmp(line, "path ", 5) == 0) {
            snprintf(out->path, sizeof out->path, "%.*s", PATH_MAX - 1,
                     line + 5);
        }
    }
}

static bool read_file(const struct options *o, const char *name,
                      struct said *out)
{
    char path[FILE_PATH_BYTES];
    FILE *f;

    member_path(o, name, path);
    f = fopen(path, "re");
    if (f == NULL) {
        return false;
    }
    read_said(f, out);
    fclose(f);
    return true;
}

bool member_file_was_at(const struct options *o, const struct database *db,
                        char old[PATH_MAX])
{
    struct said said;

    if (!read_file(o, db->name, &said) || said.path[0] == '\0' ||
        strcmp(said.path, db->path) == 0 || access(said.path, F_OK) != 0) {
        return false;
    }
    memcpy(old, said.path, sizeof said.path);
    return true;
}

static void load_paths(struct node *n)
{
    DIR *dir = opendir(n->options->raft_path);
    char name[DB_NAME_MAX + 1];
    const struct dirent *e;
    struct said said;

    if (dir == NULL) {
        return;
    }
    member_paths_open(&n->member_paths);
    while ((e = readdir(dir)) != NULL) {
        size_t len = strlen(e->d_name);
        if (len <= strlen(SUFFIX) || len - strlen(SUFFIX) > DB_NAME_MAX ||
            strcmp(e->d_name + len - strlen(SUFFIX), SUFFIX) != 0) {
            continue;
        }
        snprintf(name, sizeof name, "%.*s", (int)(len - strlen(SUFFIX)),
                 e->d_name);
        if (read_file(n->options, name, &said)) {
            member_paths_add(&n->member_paths, said.path, name);
        }
    }
    closedir(dir);
}

/* Finds a member file that has the path of `db` under another name. */
static bool find_path(struct node *n, const struct database *db, char *name,
                      struct said *out)
{
    if (!n->member_paths.loaded) {
        load_paths(n);
    }
    for_each_hashed (l, &n->member_paths.by_path, hash_text(db->path)) {
        snprintf(name, DB_NAME_MAX + 1, "%s",
                 LIST_ENTRY(l, struct member_path, by_path)->name);
        if (strcmp(name, db->name) != 0 && read_file(n->options, name, out) &&
            strcmp(out->path, db->path) == 0) {
            return true;
        }
    }
    return false;
}

void member_file_claim_path(struct node *n, struct database *db)
{
    char name[DB_NAME_MAX + 1];
    struct said said;
    bool its = (read_file(n->options, db->name, &said) &&
                strcmp(said.path, db->path) == 0) ||
               member_file_write(n, db);

    if (its && find_path(n, db, name, &said)) {
        member_file_forget(n->options, name);
    }
}

/* It may have been written before the cluster had a name. */
bool member_file_is_of_cluster(struct node *n, const struct database *db)
{
    struct uuid known = groups_cluster(n->groups), said_of;
    struct said said;

    return read_file(n->options, db->name, &said) &&
           uuid_parse(said.cluster, &said_of) &&
           (uuid_is_none(&said_of) || uuid_equal(&said_of, &known) ||
            groups_was_cluster(n->groups, &said_of));
}

bool member_file_was_not_replaced(const struct options *o,
                                  const struct database *db)
{
    struct said said;

    return read_file(o, db->name, &said) && said.replaces != 0 &&
           said.replaces == db->checksum.sum;
}

void member_file_look_up(struct node *n, struct database *db)
{
    char name[DB_NAME_MAX + 1];
    struct said said, other;
    bool known = read_file(n->options, db->name, &said);

    /* Who attaches it by hand says what it is to be. */
    if (n->groups == NULL &&
        (!known ||
         (said.path[0] != '\0' && strcmp(said.path, db->path) != 0)) &&
        find_path(n, db, name, &other)) {
        log_warn("renamed",
                 "db=%s to=%s path=%s why=\"the database has this name in the "
                 "cluster. Update the flag, or run marmot rename\"",
                 db->name, name, db->path);
        memcpy(db->name, name, sizeof name);
        said = other;
        known = true;
    }
    if (!known || !uuid_parse(said.uuid, &db->follows)) {
        memset(&db->follows, 0, sizeof db->follows);
    }
}

bool member_file_rename(struct node *n, struct database *db, const char *name)
{
    char old[DB_NAME_MAX + 1], path[FILE_PATH_BYTES];
    struct said said;
    bool known = read_file(n->options, db->name, &said);

    member_file_read(n, db);
    memcpy(old, db->name, sizeof old);
    snprintf(db->name, sizeof db->name, "%s", name);
    if (known && !save_member(n, db, &db->copy.record)) {
        memcpy(db->name, old, sizeof old);
        return false;
    }
    FAILPOINT("move.renamed");
    if (known) {
        member_path(n->options, old, path);
        unlink(path);
    }
    return true;
}
