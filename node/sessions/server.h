/* Sessions on the Unix sockets. */
#ifndef NODE_SESSIONS_SERVER_H
#define NODE_SESSIONS_SERVER_H

#include "node/node.h"
#include "replication/database.h"

/* Listen at `path`-marmot. Returns 0, or < 0 with a line in `why`. */
int server_start(struct node *n, struct database *db, char *why, size_t size);
void server_send(void *data, struct session *s,
                 const struct session_message *m);
/* These four are described in struct db_env. */
void server_propose(struct session *s, const struct session_propose *m);
void server_drop(struct session *s, const char *why);
struct chain_buffer *server_new_chain_buffer(struct database *db);
void server_free_chain_buffer(struct database *db);
/* Answer the sessions whose wait is over (PRAGMA marmot_wait). */
void server_step(struct database *db);
/* The files beside the database get the rights that it has now. */
void server_share(struct database *db);
/* Call this when the node has become a voter or a replica. */
void server_publish_role(struct node *n);
/* Stop listening and close all sessions. The socket file stays: it marks the
 * database as managed. */
void server_stop(struct database *db);
/* Closes all sessions, because the files that they have open were replaced. */
void server_drop_sessions(struct database *db);

/* Call this before acting on the slot file. If a program has overwritten the
 * file, this closes all sessions and resets it. */
void server_check_slot_file(struct database *db);

/* Closes the slot file until the next program connects. Call it only while the
 * database has neither a session nor an orphan. */
void server_rest(struct database *db);

/* Unmaps the slot file without reading it, so it may have been truncated. */
static inline void server_close_slot_file(struct database *db)
{
    slot_page_close(db->slot_fd, db->slot);
    db->slot = &db->own_slot;
    db->slot_fd = -1;
}

#endif
