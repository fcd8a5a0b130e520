/* Reading all that was acknowledged anywhere (PRAGMA marmot_wait='now').
 *
 * Whoever was proved to lead at a time has all in its log that was committed
 * before. So the leader is asked how far its log goes and since when that is
 * proved, until that is after the question; then the log is read so far. */
#ifndef NODE_SESSIONS_READ_INDEX_H
#define NODE_SESSIONS_READ_INDEX_H

#include "node/node.h"

/* Where `s` waits for "now", put the transaction in its place as soon as it is
 * known. */
void read_index_find(struct database *db, struct session *s);

/* MESSAGE_READ_INDEX */
void read_index_packet(struct group_state *g, const struct lease_message *l);

#endif
