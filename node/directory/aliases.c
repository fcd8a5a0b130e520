#include "node/directory/aliases.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/out_of_memory.h"
#include "base/path.h"
#include "node/catalog/db_group.h"
#include "node/core/catalog.h"
#include "node/core/members.h"
#include "node/core/send.h"
#include "node/directory/location.h"
#include "vfs/file/folder_names.h"
#include "wire/pack.h"
#include "wire/unpack.h"

#define ALIASES '!'
#define AGAIN_US 500000u
/* A peer that connects again has this long to repeat its aliases. */
#define REPEAT_US 5000000u

struct alias {
    struct alias *next;
    uint64_t peer, expires_us;
    struct uuid database;
    char flag[DB_NAME_MAX + 1];   /* This is empty for a file of -db-dir. */
    char file[FOLDER_FILE_BYTES]; /* See file_of(). */
};

static const char *flag_of(const struct database *db)
{
    return db->flag != NULL ? db->flag : "";
}

/* Returns the part of the path that hosts with the same flags share, or NULL if
 * no flag names the file. */
static const char *file_of(const struct node *n, const struct database *db)
{
    return db->flag != NULL ? path_name(db->path) : location_of(n, db);
}

/* ---- exchanging ---------------------------------------------------------- */

static bool has_alias(const struct database *db, const char *file)
{
    char name[DB_NAME_MAX + 1];

    if (db->flag != NULL) {
        return strcmp(db->flag, db->name) != 0;
    }
    return (db->m == NULL || db->m->path[0] == '\0') &&
           folder_names_encode(file, name) && strcmp(name, db->name) != 0;
}

void aliases_meet(struct node *n, uint64_t peer)
{
    for (struct alias *a = n->aliases; a != NULL; a = a->next) {
        if (a->peer == peer && a->expires_us == UINT64_MAX) {
            a->expires_us = n->env.now_us(n) + REPEAT_US;
        }
    }
    aliases_send(n, peer);
}

void aliases_send(struct node *n, uint64_t peer)
{
    const char kind = ALIASES;
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    (void)buf_append(&out, &kind, 1);
    for (unsigned i = 0; i < n->options->shards; i++) {
        for_each_in_shard (db, n, i) {
            const struct uuid *id = db->m != NULL ? &db->m->uuid : &db->follows;
            const char *file = file_of(n, db);

            if (file != NULL && has_alias(db, file)) {
                pack_bin(&out, id->b, sizeof id->b);
                pack_str(&out, flag_of(db));
                pack_str(&out, file);
            }
        }
    }
    if (out.len > 1) {
        send_to_node(n, peer, MESSAGE_FILE_NAME, 0, &out);
    }
    buf_close(&out);
}

static void forget(struct node *n, uint64_t peer)
{
    for (struct alias **at = &n->aliases; *at != NULL;) {
        struct alias *a = *at;

        if (peer == ALL_PEERS || a->peer == peer) {
            *at = a->next;
            free(a);
        } else {
            at = &a->next;
        }
    }
}

void aliases_heard(struct node *n, uint64_t peer, const char *message,
                   size_t len)
{
    struct unpack u;

    if (len == 0 || message[0] != ALIASES) {
        return;
    }
    forget(n, peer);
    unpack_init(&u, message + 1, len - 1);
    for (unsigned i = 0; i < DATABASES_MAX && u.at < u.end; i++) {
        struct alias a = {
            .next = n->aliases, .peer = peer, .expires_us = UINT64_MAX};

        unpack_bin_exact(&u, a.database.b, sizeof a.database.b);
        unpack_str(&u, a.flag, sizeof a.flag);
        unpack_str(&u, a.file, sizeof a.file);
        if (u.err != 0) {
            return;
        }
        n->aliases = must_alloc(sizeof a);
        *n->aliases = a;
    }
}

void aliases_close(struct node *n)
{
    forget(n, ALL_PEERS);
}

/* ---- using --------------------------------------------------------------- */

const char *aliases_file_of(struct node *n, const struct machine_db *m)
{
    for (const struct alias *a = n->aliases; a != NULL; a = a->next) {
        if (a->flag[0] == '\0' && uuid_equal(&a->database, &m->uuid) &&
            n->env.now_us(n) < a->expires_us) {
            return a->file;
        }
    }
    return NULL;
}

static const struct alias *find_alias(struct node *n, const struct database *db)
{
    const char *file = n->aliases != NULL ? file_of(n, db) : NULL;

    for (const struct alias *a = n->aliases; a != NULL && file != NULL;
         a = a->next) {
        if (strcmp(a->file, file) == 0 && strcmp(a->flag, flag_of(db)) == 0 &&
            n->env.now_us(n) < a->expires_us) {
            return a;
        }
    }
    return NULL;
}

/* Returns the database that the alias still stands for, or NULL. A path in the
 * catalog overrides an alias. If this node has been given another path for the
 * database, a flag with the former name asks for a new database. */
static const struct machine_db *resolve(struct node *n, const struct alias *a)
{
    const struct machine_db *m = shard_search(n, &a->database, NULL).m;

    if (m == NULL || a->flag[0] == '\0') {
        return m != NULL && m->path[0] == '\0' ? m : NULL;
    }
    return m->local == NULL || database_is_of_directory(m->local) ? m : NULL;
}

static void refuse(const struct node *n, struct database *db,
                   const struct alias *a, const struct machine_db *m)
{
    char why[TEXT_MAX], label[NODE_LABEL_BYTES];
    int len = snprintf(why, sizeof why,
                       "on %s this file is database %s, but here it would "
                       "become the separate database %s. ",
                       member_label(n, a->peer, label), m->name, db->name);

    if (db->flag != NULL) {
        snprintf(why + len, sizeof why - (size_t)len,
                 "Restart this node with -db-path %s=%.2000s", m->name,
                 db->path);
    } else {
        snprintf(why + len, sizeof why - (size_t)len,
                 "Run marmot rename %s %s on that node", m->name, db->name);
    }
    if (copy_blocked(db, BLOCKED_ALIAS, why)) {
        log_error("not_enrolled", "db=%s path=%s shard=%u why=\"%s\"", db->name,
                  db->path, db->group, why);
    }
}

bool aliases_hold_back(struct node *n, struct database *db)
{
    const struct alias *a =
        db->m == NULL && db->import == NULL ? find_alias(n, db) : NULL;
    const struct machine_db *m = a != NULL ? resolve(n, a) : NULL;

    if (a == NULL || (m == NULL && db_group_absence_is_certain(n))) {
        copy_unblocked(db, BLOCKED_ALIAS);
        return false;
    }
    /* In -db-dir, a database without a file is about to get this path. */
    if (m != NULL && db_group_all_read(n) &&
        (db->flag != NULL || m->local != NULL)) {
        refuse(n, db, a, m);
    }
    db_wake_after(db, AGAIN_US);
    return true;
}
