/* Version 1.2.0 left subdirectories alone unless it had -db-subdirs, so each
 * host can have a *local database* of its own at the same relative path. That
 * is a *conflict*: an import would make one file the cluster's, and lock the
 * programs out of the others.
 *
 * A node that finds such a claim therefore keeps its subdirectories local, and
 * makes a *survey*:
 *
 * 1. For each local database, it asks all members whether they have a file at
 *    that path. It continues only when all have answered that they do not.
 * 2. It asks all members whether they have passed step 1. An import needs a
 *    majority that hosts the database, so no node may go ahead alone.
 * 3. It extends its claim, and the next walk imports the files.
 *
 * A survey that is stuck starts again if a walk finds other files, as when the
 * operator has removed one. A conflict that arises after the survey is
 * an ordinary first contact, in which the node refuses its file. */
#include "node/directory/subdirs_upgrade.h"

#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "base/probe.h"
#include "node/catalog/db_group.h"
#include "node/core/members.h"
#include "node/directory/folder.h"
#include "node/directory/folder_attach.h"
#include "node/directory/folder_claim.h"
#include "node/directory/folder_walk.h"
#include "pane/conditions.h"

void subdirs_upgrade_close(struct subdirs_upgrade *u)
{
    buf_close(&u->paths);
}

/* ---- the survey ---------------------------------------------------------- */

static bool is_surveying(const struct folder *f)
{
    return f->node->options->subdirs_local && f->upgrade.paths.len > 0;
}

static const char *current_path(const struct subdirs_upgrade *u)
{
    return (const char *)u->paths.data + u->current;
}

static bool is_clear(const struct folder *f, uint64_t member)
{
    for (unsigned i = 0; i < f->upgrade.n_clear; i++) {
        if (f->upgrade.clear[i] == member) {
            return true;
        }
    }
    return member == f->node->env.node_id;
}

/* Returns a member that has not answered the open question with CLEAR, or 0. */
static uint64_t awaited_member(const struct folder *f)
{
    for (unsigned i = 0; i < f->node->n_members; i++) {
        if (!is_clear(f, f->node->members[i].id)) {
            return f->node->members[i].id;
        }
    }
    return 0;
}

/* A path that does not fit into the message stays unanswered. */
static void ask(struct folder *f)
{
    struct file_message m = {.kind = FILE_MESSAGE_SURVEY};
    struct node *n = f->node;

    if (snprintf(m.path, sizeof m.path, "%s", current_path(&f->upgrade)) >=
        (int)sizeof m.path) {
        return;
    }
    for (unsigned i = 0; i < n->n_members; i++) {
        if (!is_clear(f, n->members[i].id)) {
            (void)folder_peers_send(n, n->members[i].id, &m);
        }
    }
}

/* Passes the paths that no member has. Returns true if there was one. */
static bool advance(struct folder *f)
{
    struct subdirs_upgrade *u = &f->upgrade;
    size_t before = u->current;

    while (current_path(u)[0] != '\0' && awaited_member(f) == 0) {
        u->current += strlen(current_path(u)) + 1;
        u->n_clear = 0;
        u->conflict = 0;
    }
    return u->current != before;
}

static bool is_local_database(const struct folder *f, const char *file)
{
    char path[FOLDER_PATH_BYTES];

    folder_path_of(f, file, path);
    return folder_names_classify(file) == FOLDER_FILE_DATABASE &&
           !folder_walk_has_socket(path) && !folder_is_left_to_mirror(f, file);
}

void subdirs_upgrade_walked(struct folder *f, const struct buf *files)
{
    struct subdirs_upgrade *u = &f->upgrade;
    struct subdirs_upgrade next = {0};

    if (!f->node->options->subdirs_local || u->current != u->current_at_walk) {
        u->current_at_walk = u->current;
        return;
    }
    buf_init(&next.paths, files->len + 1);
    for (size_t at = 0, size; at < files->len; at += size) {
        const char *file = (const char *)files->data + at;

        size = strlen(file) + 1;
        if (is_local_database(f, file)) {
            (void)buf_append(&next.paths, file, size);
        }
    }
    if (buf_append(&next.paths, "", 1) != 0) {
        subdirs_upgrade_close(&next);
    } else if (next.paths.len == u->paths.len &&
               memcmp(next.paths.data, u->paths.data, u->paths.len) == 0) {
        subdirs_upgrade_close(&next); /* The answers so far remain valid. */
    } else {
        subdirs_upgrade_close(u);
        *u = next;
    }
}

static void extend_claim(struct folder *f)
{
    struct options *o = &f->node->own_options;

    o->subdirs_local = false;
    if (folder_claim_directory(o) != 0) {
        o->subdirs_local = true;
        return;
    }
    log_info("subdirectories_claimed", "path=%s", o->db_dir);
    subdirs_upgrade_close(&f->upgrade);
    f->needs_subdirs = false;
    f->walk.next_us = 0;
}

void subdirs_upgrade_tick(struct folder *f)
{
    /* Only the logs tell who the members are. */
    if (!is_surveying(f) || !db_group_all_read(f->node)) {
        return;
    }
    (void)advance(f);
    if (awaited_member(f) != 0) {
        ask(f);
    } else if (!f->walk.running) { /* The walk reads the options. */
        extend_claim(f);
    }
}

static void note_answer(struct folder *f, uint64_t peer,
                        const struct file_message *m)
{
    struct subdirs_upgrade *u = &f->upgrade;

    if (!is_surveying(f) || strcmp(m->path, current_path(u)) != 0) {
        return;
    }
    if (m->kind == FILE_MESSAGE_CONFLICT) {
        u->conflict = peer;
    } else if (!is_clear(f, peer) && u->n_clear < NODES_MAX) {
        u->clear[u->n_clear++] = peer;
        u->conflict = u->conflict == peer ? 0 : u->conflict;
        if (advance(f)) {
            ask(f);
        }
    }
}

/* ---- the other members --------------------------------------------------- */

static bool is_vacant(const struct folder *f, const char *file)
{
    char path[FOLDER_PATH_BYTES];
    struct stat st;
    int rv;

    folder_path_of(f, file, path);
    rv = probe_stat(path, &st);
    return rv == 0 ? S_ISREG(st.st_mode) && st.st_size == 0
                   : rv == ERR_NOT_FOUND;
}

static bool has_passed_own_files(const struct folder *f)
{
    return !f->node->options->subdirs_local ||
           (is_surveying(f) && current_path(&f->upgrade)[0] == '\0');
}

/* A node that cannot tell yet stays silent, and the question is repeated. */
static void answer(struct node *n, uint64_t peer, struct file_message m)
{
    if (n->options->db_dir[0] == '\0') {
        m.kind = FILE_MESSAGE_CLEAR;
    } else if (!folder_is_there(n)) {
        return;
    } else if (m.path[0] != '\0') {
        m.kind = is_vacant(n->folder, m.path) ? FILE_MESSAGE_CLEAR
                                              : FILE_MESSAGE_CONFLICT;
    } else if (has_passed_own_files(n->folder)) {
        m.kind = FILE_MESSAGE_CLEAR;
    } else {
        return;
    }
    (void)folder_peers_send(n, peer, &m);
}

void subdirs_upgrade_receive(struct node *n, uint64_t peer,
                             const struct file_message *m)
{
    if (m->kind == FILE_MESSAGE_SURVEY) {
        answer(n, peer, *m);
    } else if (n->folder != NULL) {
        note_answer(n->folder, peer, m);
    }
}

/* ---- status -------------------------------------------------------------- */

void subdirs_upgrade_conditions(const struct folder *f,
                                struct conditions *found)
{
    const struct subdirs_upgrade *u = &f->upgrade;
    const char *dir = f->node->options->db_dir;
    char label[NODE_LABEL_BYTES];

    if (!is_surveying(f) || u->paths.len == 1 || awaited_member(f) == 0) {
        return;
    }
    if (u->conflict != 0) {
        const char *file = current_path(u);

        conditions_add(
            found, CONDITION_NOT_REPLICATED,
            "no subdirectory is replicated yet, because this host's %s/%s and "
            "%s on %s are separate files. To keep both local, restart each "
            "node with -db-exclude '%s'. To replicate one, stop the programs "
            "on the other hosts, and run there in -db-dir: mv '%s'* ELSEWHERE",
            dir, file, file, member_label(f->node, u->conflict, label), file,
            file);
    } else {
        conditions_add(
            found, CONDITION_NOT_REPLICATED,
            "no subdirectory of %s is replicated yet, because %s has not "
            "confirmed that the hosts have no separate files at one path. "
            "Start or upgrade that node, and follow its warnings. To skip this "
            "check, restart each node with -db-subdirs",
            dir, member_label(f->node, awaited_member(f), label));
    }
}
