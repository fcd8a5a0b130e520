#include "node/archive/history_scan.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/document.h"
#include "archive/lineage.h"
#include "archive/periods.h"
#include "archive/superseded.h"
#include "base/err.h"
#include "node/archive/branch.h"
#include "node/archive/schedule.h"
#include "node/core/history.h"
#include "wire/ltx.h"

int history_scan_confirm(struct storage *s, const struct history *h,
                         const struct archive_progress *p)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct ltx_file f = {
        .first = p->first, .last = p->point, .level = p->level};
    struct ltx_header header;
    struct ltx_chain c;
    int rv;

    history_directory(h, directory);
    ltx_chain_init(&c, s, directory);
    rv = ltx_chain_read_header(&c, &f, &header);
    return rv == 0 && f.bad ? ERR_NOT_FOUND : rv;
}

static int read_newest(struct ltx_chain *c, struct archive_progress *p)
{
    struct ltx_file *newest = &c->files[c->count - 1], *full = newest;
    struct ltx_header header = {0};
    int rv = ltx_chain_read_header(c, newest, &header);

    while (full > c->files && full->level != LEVEL_FULL) {
        full--;
    }
    rv = rv == 0 ? ltx_chain_read_time(c, full) : rv;
    p->checksum = header.node;
    p->time_ms = header.time_ms;
    p->full_ms = full->time_ms > 0 ? full->time_ms : 0;
    /* Litestream reads one layout, so it needs a full file after a move. */
    if (newest->bad || full->bad || newest->moved) {
        p->after[0] = p->after[1] = 0;
    }
    return rv;
}

static int read_progress(struct storage *s, const struct history *h,
                         struct archive_progress *out)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct ltx_chain c;
    int rv;

    history_directory(h, directory);
    ltx_chain_init(&c, s, directory);
    rv = ltx_chain_load_native(&c);
    if (rv == 0 && c.count > 0) {
        *out = schedule_of_chain(&c);
        rv = read_newest(&c, out);
    }
    ltx_chain_close(&c);
    return rv;
}

/* `marmot recover` keeps the database and changes the cluster id. */
static int find_recovered(struct storage *s, const char *directory,
                          struct histories *all, struct history_scan *scan)
{
    struct history_origin *origin = &scan->history.origin;

    for (size_t i = 0; i < all->count; i++) {
        struct history *old = &all->list[i];
        struct uuid cluster;
        uint8_t branch = 0;
        uint64_t base;
        if (old->ended_ms != 0 || !uuid_parse(old->cluster, &cluster)) {
            continue;
        }
        base = history_of(&cluster, &scan->db);
        if (strcmp(old->cluster, scan->history.cluster) != 0 &&
            branch_load(scan->raft_path, base, &branch) == 0 &&
            history_branch_id(base, branch) == strtoull(old->id, NULL, 16)) {
            int rv = lineage_read_newest(s, directory, old);
            origin->kind = ORIGIN_RESTORED;
            origin->txid = old->standing.txid;
            origin->checksum = old->standing.checksum;
            memcpy(origin->parent, old->id, sizeof origin->parent);
            return rv;
        }
    }
    return 0;
}

int history_scan_recovered(struct storage *s, struct history_scan *scan)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct histories all;
    int rv;

    snprintf(directory, sizeof directory, "%s/", scan->history.name);
    rv = lineage_load(s, directory, &all);
    rv = rv == 0 ? find_recovered(s, directory, &all, scan) : rv;
    free(all.list);
    return rv;
}

static int reopen(struct storage *s, const struct history *ended,
                  struct history *h)
{
    h->reopened = true;
    /* A node that has restarted since the rename does not know the old name. */
    if (h->old_name[0] == '\0') {
        memcpy(h->old_name, ended->new_name, sizeof h->old_name);
    }
    return periods_save(s, ended);
}

/* Writes about.json for a history that is new, has lost it, or is reopened. */
static int begin(struct storage *s, struct history_scan *scan)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct history *h = &scan->history;
    const struct history *own;
    struct histories all;
    int rv;

    snprintf(directory, sizeof directory, "%s/", h->name);
    rv = superseded_load(s, h->name, h->id, NULL, &all);
    own = histories_find(&all, h->id);
    if (own != NULL) {
        h->steps = own->steps;
        h->origin = own == all.list ? own->origin : h->origin;
        rv = read_progress(s, h, &scan->progress);
        rv = rv == 0 && own->ended_ms != 0 ? reopen(s, own, h) : rv;
    } else if (rv == 0) {
        rv = find_recovered(s, directory, &all, scan);
    }
    rv = rv == 0 ? lineage_attach(s, &all, h) : rv;
    for (size_t i = all.count; h->origin.parent[0] == '\0' && i-- > 0;) {
        const struct history *other = &all.list[i];
        if (other != own && other->standing.is_head && other->ended_ms == 0 &&
            !history_has_fork(h)) {
            memcpy(scan->unrelated, other->id, sizeof scan->unrelated);
        }
    }
    h->claim = 1;
    scan->progress.claimed = own == NULL;
    free(all.list);
    return rv == 0 ? history_write(s, h) : rv;
}

/* Returns ERR_NOT_FOUND if the database has been renamed back to the name under
 * which its history has ended. */
static int check_renamed(struct storage *s, const struct history *stored)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct history next;
    int rv;

    snprintf(directory, sizeof directory, "%s/%s/", stored->new_name,
             stored->id);
    rv = history_read(s, directory, &next);
    return rv == 0 && next.new_name[0] != '\0' ? ERR_NOT_FOUND : rv;
}

/* Another database may have had the name meanwhile. It would count as the
 * successor unless the history begins a new period. */
static int record_undone(struct storage *s, const struct undone_rename *undone,
                         struct history *stored)
{
    struct archive_progress progress = {0};
    int rv = read_progress(s, stored, &progress);

    stored->ended_ms = undone->time_ms;
    stored->last_point = progress.point;
    stored->never_uploaded = progress.point == 0;
    snprintf(stored->why, sizeof stored->why, "renamed");
    memcpy(stored->new_name, undone->new_name, sizeof stored->new_name);
    return rv == 0 ? history_write(s, stored) : rv;
}

/* Returns ERR_NOT_FOUND if about.json has to be written. */
static int read_about(struct storage *s, struct history_scan *scan)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct history *h = &scan->history;
    struct history stored;
    int rv;

    history_directory(h, directory);
    rv = history_read(s, directory, &stored);
    memcpy(stored.name, h->name, sizeof stored.name);
    memcpy(stored.id, h->id, sizeof stored.id);
    if (rv == 0 && stored.ended_ms == 0 &&
        stored.began_ms < scan->undone.time_ms) {
        rv = record_undone(s, &scan->undone, &stored);
    }
    if (rv == 0 && stored.new_name[0] != '\0') {
        rv = h->old_name[0] != '\0' ? ERR_NOT_FOUND : check_renamed(s, &stored);
    }
    if (rv == 0) {
        *h = stored;
    }
    return rv == ERR_CORRUPT ? ERR_NOT_FOUND : rv;
}

int history_scan(struct storage *s, struct history_scan *scan)
{
    const struct history *h = &scan->history;
    int rv = read_about(s, scan);
    bool exists = rv == 0;

    if (exists && !scan->listed && h->ended_ms == 0 &&
        h->claim == scan->progress.claim) {
        rv = scan->confirms ? history_scan_confirm(s, h, &scan->progress) : 0;
        if (rv == 0) {
            return 0;
        }
    }
    if (rv != 0 && rv != ERR_NOT_FOUND) {
        return rv;
    }
    scan->listed = true;
    scan->progress = (struct archive_progress){0};
    rv = exists ? read_progress(s, h, &scan->progress) : begin(s, scan);
    scan->progress.claim = h->claim % ARCHIVE_CLAIMS;
    return rv;
}

/* A rename keeps the id, so the histories of one name do not show which ids are
 * in use. The object `key` reserves an id for the whole prefix. */
static int find_unused_branch(struct storage *s, const struct histories *all,
                              uint64_t base, uint8_t *branch,
                              char id[HISTORY_ID_BYTES],
                              char key[STORAGE_KEY_BYTES])
{
    while (++*branch != 0) {
        json_t *reservation;
        int rv;
        snprintf(id, HISTORY_ID_BYTES, "%016" PRIx64,
                 history_branch_id(base, *branch));
        snprintf(key, STORAGE_KEY_BYTES, "@branch-%s.json", id);
        if (histories_find(all, id) != NULL) {
            continue;
        }
        rv = document_read(s, key, &reservation);
        json_decref(reservation);
        if (rv != 0 && rv != ERR_CORRUPT) {
            return rv == ERR_NOT_FOUND ? 0 : rv;
        }
    }
    return storage_fail(
        s, ERR_TOO_BIG,
        "its history has diverged too often. Give -archive a new prefix");
}

int history_scan_branch(struct storage *s, struct history *h, uint64_t base,
                        uint8_t *branch)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES], key[STORAGE_KEY_BYTES];
    struct histories all;
    int rv;

    snprintf(directory, sizeof directory, "%s/", h->name);
    rv = histories_load(s, directory, &all);
    rv = rv == 0 ? find_unused_branch(s, &all, base, branch, h->id, key) : rv;
    rv = rv == 0 ? lineage_attach(s, &all, h) : rv;
    free(all.list);
    rv = rv == 0 ? history_write(s, h) : rv;
    return rv == 0 ? document_write(s, key, json_object()) : rv;
}
