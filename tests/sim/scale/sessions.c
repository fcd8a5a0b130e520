/* The sockets of the databases and the writers, in place of
 * node/sessions/server.c. */
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/out_of_memory.h"
#include "node/sessions/server.h"
#include "replication/commit/proposals.h"
#include "replication/commit/slot.h"
#include "replication/commit/slot_kept.h"
#include "tests/sim/process.h"
#include "tests/sim/scale/hosts.h"

struct server {
    int fd;
};

int server_start(struct node *n, struct database *db, char *why, size_t size)
{
    int fd = process_listen(db, why, size);

    (void)n;
    if (fd < 0) {
        return fd;
    }
    db->server = must_alloc(sizeof(struct server));
    *(struct server *)db->server = (struct server){fd};
    slot_reset(db->slot, db->env->start);
    return 0;
}

static void finish(struct writer *w, uint8_t answer)
{
    w->answer = answer;
    w->done = true;
    list_remove(&w->session.link);
    slot_gone(&w->session);
}

void server_stop(struct database *db)
{
    struct server *server = db->server;

    while (!list_empty(&db->sessions)) {
        finish(LIST_ENTRY(db->sessions.next, struct writer, session.link),
               SESSION_UNKNOWN);
    }
    if (server != NULL) {
        db->server = NULL;
        close(server->fd);
        free(server);
    }
}

void server_drop_sessions(struct database *db)
{
    if (!list_empty(&db->sessions)) {
        violation(sim_now, "the node disconnects a writer of %s", db->name);
    }
}

void server_share(struct database *db)
{
    (void)db;
}

/* These writers never chain, so the node needs no buffer. */
struct chain_buffer *server_new_chain_buffer(struct database *db)
{
    (void)db;
    return NULL;
}

void server_free_chain_buffer(struct database *db)
{
    (void)db;
}

void server_propose(struct session *s, const struct session_propose *m)
{
    proposal_part(s, m);
}

void server_drop(struct session *s, const char *why)
{
    violation(sim_now, "session %u is dropped: %s", (unsigned)s->id, why);
}

/* ---- writers ------------------------------------------------------------- */

struct message {
    struct writer *to;
    uint8_t kind;
};

static void propose(struct writer *w)
{
    uint8_t number[4];
    struct session_propose m = {.page_size = SIM_PAGE,
                                .db_pages = w->db_pages,
                                .count = 1,
                                .sequence = 1,
                                .last = true,
                                .numbers = number,
                                .images = w->image};

    put_le32(number, w->page);
    slot_look(w->session.db);
    proposal_part(&w->session, &m);
}

static void on_message(struct sim *s, void *data)
{
    const struct message *m = data;
    struct writer *w = m->to;

    (void)s;
    if (w->done) {
        return;
    }
    if (m->kind == SESSION_GRANT) {
        propose(w);
    } else {
        finish(w, m->kind);
    }
    node_turn_soon(w->node);
}

void server_send(void *data, struct session *session,
                 const struct session_message *m)
{
    struct message *sent = sim_after(sim_now, 100, on_message, sizeof *sent);

    (void)data;
    *sent =
        (struct message){LIST_ENTRY(session, struct writer, session), m->kind};
}

void writer_start(struct writer *w, struct sim_node *n, struct database *db)
{
    struct stat st = {.st_ino = 0};

    (void)stat(db->path, &st);
    w->node = n;
    w->done = false;
    w->session = (struct session){.db = db,
                                  .id = (uint32_t)++db->next_session,
                                  .welcomed = true,
                                  .dev = st.st_dev,
                                  .inode = st.st_ino};
    list_init(&w->session.wait);
    list_push(&db->sessions, &w->session.link);
    slot_lock(&w->session);
    node_turn_soon(n);
}
