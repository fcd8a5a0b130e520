/* A database is *published* while the queue has its record, which it has if
 * some token grants it. Its commits then go into the queue as they are
 * accepted.
 *
 * Any other change *marks* the database, and holds its commits back. A node
 * reads each shard's log separately, so at that moment another shard may know
 * better. A *round* of ReadIndex in all shards, begun after the mark, removes
 * that doubt. The mark is then *resolved*: the queue gets the newest record, or
 * learns that the database is gone. So records never go back, and a database
 * that is only moving between shards is never reported as deleted.
 *
 * A round also *proves* that the state machines have all that was committed
 * before it began. The queue gets that *confirmation* once all marks from
 * before the round's end are resolved, because they may be holding commits
 * back. */
#include "node/follow/member.h"

#include <stdio.h>
#include <sys/param.h>

#include "base/log.h"
#include "base/match.h"
#include "base/out_of_memory.h"
#include "base/path.h"
#include "node/catalog/db_group.h"
#include "node/core/catalog.h"
#include "node/directory/location.h"
#include "node/follow/addresses.h"
#include "node/follow/followers.h"
#include "node/follow/tenure.h"
#include "node/sessions/read_index.h"
#include "replication/lease/lease.h"
#include "vfs/file/folder_names.h"
#include "wire/session.h"

/* A database that is published, marked or both. */
struct tracked {
    struct list link;
    struct hash_link by_id;
    struct uuid id;
    bool is_published;
    bool lacks_path;     /* Its record has its hashed name as its path. */
    bool awaits_import;  /* It was dropped to make way for another file. */
    uint64_t since_txid; /* Its record has this txid. */
    struct list marked;
    uint64_t mark;      /* The number of its first unresolved mark. */
    uint64_t marked_us; /* The time of its last one. */
};

void follower_member_init(struct follower_member *m, struct node *n,
                          struct follower_queue *queue)
{
    *m = (struct follower_member){.node = n,
                                  .queue = queue,
                                  .commit_bytes_max = FOLLOWER_QUEUE_BYTES / 2};
    list_init(&m->databases);
    list_init(&m->marked);
    n->followers = m;
}

static void forget(struct follower_member *m, struct tracked *t)
{
    list_remove(&t->link);
    list_remove(&t->marked);
    hash_table_remove(&m->by_id, &t->by_id);
    free(t);
}

void follower_member_close(struct follower_member *m)
{
    struct list *l;

    if (m->range != NULL) {
        consistent_read_end(&m->read);
    }
    while ((l = list_pop(&m->databases)) != NULL) {
        forget(m, LIST_ENTRY(l, struct tracked, link));
    }
    hash_table_close(&m->by_id);
    m->node->followers = NULL;
}

static struct tracked *find(const struct follower_member *m,
                            const struct uuid *id)
{
    for_each_hashed (link, &m->by_id, hash_bytes(id, sizeof *id)) {
        struct tracked *t = LIST_ENTRY(link, struct tracked, by_id);

        if (uuid_equal(&t->id, id)) {
            return t;
        }
    }
    return NULL;
}

static bool is_flowing(const struct tracked *t)
{
    return t != NULL && t->is_published && list_empty(&t->marked);
}

bool follower_member_covers(const struct follower_member *m,
                            const struct uuid *db, uint64_t txid)
{
    const struct tracked *t = find(m, db);

    return is_flowing(t) && txid >= t->since_txid;
}

static const struct follower_tokens *live_tokens(const struct node *n)
{
    return &n->group[0].machine.tokens;
}

/* ---- records ------------------------------------------------------------- */

/* Returns false if the path is unknown. Only a node that hosts a database with
 * a hashed name knows the name of its file. */
static bool find_path(const struct node *n, const struct machine_db *db,
                      char out[CATALOG_PATH_BYTES])
{
    char decoded[FOLDER_FILE_BYTES];
    const char *path = db->path;
    bool is_hashed = folder_names_is_hashed(db->name);

    if (path[0] == '\0' && folder_names_decode(db->name, decoded)) {
        path = decoded;
    } else if (path[0] == '\0') {
        path =
            is_hashed && db->local != NULL ? location_of(n, db->local) : NULL;
    }
    snprintf(
        out, CATALOG_PATH_BYTES, "%s",
        path != NULL && strlen(path) < CATALOG_PATH_BYTES ? path : db->name);
    return path != NULL || !is_hashed;
}

/* Fills the record, and returns true if some token grants it. */
static bool describe(const struct node *n, const struct machine_db *db,
                     struct follower_record *out)
{
    const struct follower_tokens *tokens = live_tokens(n);

    *out = (struct follower_record){
        .db = db->uuid,
        .tenure = db->tenure,
        .version = {db->position, db->checksum, db->pages},
        .page_size = db->page_size,
        .access = machine_access(db),
        .chmods = db->chmods};
    memcpy(out->name, db->name, sizeof out->name);
    (void)find_path(n, db, out->path);
    /* An import's temporary name says nothing about who may read it. */
    if (starts_with(path_name(out->path), FILE_INCOMING_PREFIX)) {
        return false;
    }
    for (unsigned i = 0; db->pages > 0 && i < tokens->count; i++) {
        if (follower_token_grants(&tokens->all[i], out)) {
            return true;
        }
    }
    return false;
}

/* A record cannot have such a path, so no follower would miss the database. */
static void report_long_path(const struct node *n, const struct machine_db *db)
{
    const struct follower_tokens *tokens = live_tokens(n);
    const char *path = db->local != NULL ? location_of(n, db->local) : NULL;

    if (path == NULL || strlen(path) < CATALOG_PATH_BYTES) {
        return;
    }
    for (unsigned i = 0; i < tokens->count; i++) {
        if (follower_token_matches(&tokens->all[i], path)) {
            log_warn("not_followed",
                     "token=%s why=\"the followers get no copy, because the "
                     "path is longer than %d bytes. Give the file a shorter "
                     "one\" path=%s",
                     tokens->all[i].label, CATALOG_PATH_BYTES - 1, path);
        }
    }
}

/* ---- marks --------------------------------------------------------------- */

static struct tracked *mark(struct follower_member *m, const struct uuid *id)
{
    struct tracked *t = find(m, id);

    if (t == NULL) {
        t = must_alloc(sizeof *t);
        t->id = *id;
        list_init(&t->marked);
        list_push(&m->databases, &t->link);
        hash_table_put(&m->by_id, &t->by_id, hash_bytes(id, sizeof *id));
    }
    if (list_empty(&t->marked)) {
        t->mark = ++m->marks;
        list_push(&m->marked, &t->marked);
    }
    t->marked_us = lease_clock_us(&m->node->env);
    m->needed_us = t->marked_us + 1;
    node_wake(m->node, NULL);
    return t;
}

/* A database may have moved unseen, so an earlier round proves too little. */
static void restart_round(struct follower_member *m)
{
    m->round_us = 0;
    m->needed_us = lease_clock_us(&m->node->env) + 1;
}

void followers_changed(struct node *n, const struct machine_db *db)
{
    struct follower_member *m = n->followers;

    if (m == NULL || (live_tokens(n)->count == 0 && m->by_id.count == 0)) {
        return;
    }
    if (db == NULL) {
        restart_round(m);
    } else {
        mark(m, &db->uuid)->awaits_import = db->replaced || db->import_follows;
    }
}

void followers_hosted(struct node *n, const struct database *db)
{
    const struct tracked *t =
        n->followers == NULL || db->m == NULL || !database_is_of_directory(db)
            ? NULL
            : find(n->followers, &db->m->uuid);

    if (t != NULL && t->lacks_path && list_empty(&t->marked)) {
        mark(n->followers, &t->id);
    }
}

/* A frozen state may have been superseded in a shard that has dropped it. */
static void resolve(struct follower_member *m, struct tracked *t)
{
    const struct machine_db *db = shard_search(m->node, &t->id, NULL).m;
    struct follower_item item = {.db = t->id};
    struct follower_record record;
    bool was_published = t->is_published;

    if (db != NULL && db->frozen) {
        return;
    }
    list_remove(&t->marked);
    m->are_endings_stale = true;
    t->is_published = db != NULL && describe(m->node, db, &record);
    t->lacks_path = db != NULL && !find_path(m->node, db, record.path);
    if (db != NULL) {
        report_long_path(m->node, db);
    }
    if (t->is_published) {
        t->since_txid = db->position.txid;
        item.kind = ITEM_RECORD;
        item.len = sizeof record;
        follower_queue_push(m->queue, &item, &record);
    } else if (was_published) {
        item.kind = ITEM_GONE;
        item.flag = t->awaits_import;
        follower_queue_push(m->queue, &item, NULL);
    }
    if (!t->is_published && !t->lacks_path) {
        forget(m, t);
    }
}

/* ---- commits ------------------------------------------------------------- */

static size_t commit_bytes(const struct machine_accept *a)
{
    size_t bytes = a->entry.len;

    for (const struct list *l = a->parts->next; l != a->parts; l = l->next) {
        bytes += LIST_ENTRY(l, struct machine_part, link)->entry.len;
    }
    return bytes;
}

static void push_commit(struct follower_member *m, const struct machine_db *db,
                        const struct machine_accept *a)
{
    struct follower_item item = {
        .kind = ITEM_ENTRY,
        .db = db->uuid,
        .after = {db->position, db->checksum, db->pages}};

    for (const struct list *l = a->parts->next; l != a->parts; l = l->next) {
        struct piece part = LIST_ENTRY(l, struct machine_part, link)->entry;

        item.len = part.len;
        follower_queue_push(m->queue, &item, part.bytes);
        payload_idle(part.in);
    }
    item.flag = true;
    item.len = a->entry.len;
    follower_queue_push(m->queue, &item, a->entry.bytes);
}

void followers_accepted(struct node *n, const struct machine_db *db,
                        const struct machine_accept *a)
{
    struct follower_member *m = n->followers;
    const struct tracked *t = m == NULL ? NULL : find(m, &db->uuid);

    if (is_flowing(t)) {
        size_t bytes = commit_bytes(a);

        if (bytes <= m->commit_bytes_max && a->txn->large.parts == 0 &&
            follower_queue_has_space(m->queue, bytes)) {
            push_commit(m, db, a);
        } else {
            mark(m, &db->uuid);
        }
    } else if (db->position.txid == 1) {
        followers_changed(n, db); /* It may have been empty so far. */
    }
}

/* ---- tokens and addresses ------------------------------------------------ */

/* `has_changed` forces the push. A token ends only once, so the count tells. */
static void push_tokens(struct follower_member *m, bool has_changed)
{
    const struct follower_tokens *live = live_tokens(m->node);
    struct follower_token *all = must_alloc((live->count + 1) * sizeof *all);
    const struct follower_item item = {.kind = ITEM_TOKENS,
                                       .len = live->count * sizeof *all};
    unsigned n_ended = 0;

    for (unsigned i = 0; i < live->count; i++) {
        all[i] = live->all[i];
        all[i].has_ended |=
            !has_changed && follower_token_has_ended(m->node, &all[i]);
        n_ended += all[i].has_ended;
    }
    if (has_changed || n_ended != m->n_ended) {
        follower_queue_push(m->queue, &item, all);
    }
    m->n_ended = n_ended;
    m->are_endings_stale = has_changed;
    free(all);
}

static void take_tokens(struct follower_member *m)
{
    struct node *n = m->node;

    m->tokens_version = live_tokens(n)->version;
    push_tokens(m, true);
    for (unsigned i = 0; i < n->options->shards; i++) {
        const struct list *all = &n->group[i].machine.dbs;

        for (const struct list *l = all->next; l != all; l = l->next) {
            const struct machine_db *db =
                LIST_ENTRY(l, struct machine_db, link);
            const struct tracked *t = find(m, &db->uuid);
            struct follower_record record;

            if (describe(n, db, &record) != (t != NULL && t->is_published) ||
                (t == NULL && !find_path(n, db, record.path))) {
                mark(m, &db->uuid);
            } else {
                report_long_path(n, db);
            }
        }
    }
    restart_round(m);
}

static void push_cluster(struct follower_member *m)
{
    const struct follower_item item = {.kind = ITEM_CLUSTER,
                                       .len = sizeof m->cluster};
    struct follower_cluster now = {.id = node_cluster(m->node)};
    struct follower_sources sources;

    follower_addresses_known(m->node, &sources);
    follower_sources_format(&sources, now.sources);
    if (memcmp(&now, &m->cluster, sizeof now) != 0) {
        m->cluster = now;
        follower_queue_push(m->queue, &item, &now);
    }
}

/* ---- rounds -------------------------------------------------------------- */

static bool prove(struct node *n, uint64_t moment_us)
{
    bool is_proved = db_group_all_read(n) &&
                     n->group[0].machine.shards <= n->options->shards;

    for (unsigned i = 0; i < n->options->shards; i++) {
        is_proved &= read_index_confirm(&n->group[i], moment_us, NULL);
    }
    return is_proved;
}

static void end_round(struct follower_member *m)
{
    m->proved_us = m->round_us;
    m->round_us = 0;
    push_cluster(m);
    for (struct list *l = m->marked.next, *next; l != &m->marked; l = next) {
        struct tracked *t = LIST_ENTRY(l, struct tracked, marked);

        next = l->next;
        if (t->marked_us < m->proved_us) {
            resolve(m, t);
        }
    }
    if (m->are_endings_stale && list_empty(&m->marked)) {
        push_tokens(m, false);
    }
}

static void confirm(struct follower_member *m)
{
    const struct list *oldest = list_first(&m->marked);

    while (m->confirmed_us < m->proved_us) {
        struct follower_item item = {.kind = ITEM_CONFIRMED};

        if (m->due.us <= m->confirmed_us) {
            m->due.us = m->proved_us;
            m->due.marks = m->marks;
        }
        if (oldest != NULL &&
            LIST_ENTRY(oldest, struct tracked, marked)->mark <= m->due.marks) {
            return;
        }
        item.moment_us = m->confirmed_us = m->due.us;
        follower_queue_push(m->queue, &item, NULL);
    }
}

/* A round keeps its time, so that it ends however often the source asks. */
void followers_step(struct node *n)
{
    struct follower_member *m = n->followers;

    if (m == NULL || n->stopping) {
        return;
    }
    if (live_tokens(n)->version != m->tokens_version) {
        take_tokens(m);
    }
    while (m->needed_us > m->proved_us) {
        m->round_us = m->round_us != 0 ? m->round_us : m->needed_us;
        if (!prove(n, m->round_us)) {
            return;
        }
        end_round(m);
        confirm(m);
    }
}

void follower_member_wake(struct follower_member *m)
{
    struct follower_range *range = follower_queue_take_range(m->queue);

    m->needed_us = MAX(m->needed_us, follower_queue_wanted(m->queue));
    node_wake(m->node, NULL);
    if (range != NULL) {
        follower_member_read(m, range);
    }
}
