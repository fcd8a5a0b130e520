/* Finds out whether programs read the local file of a database.
 *
 * Reads do not involve the node, and a program needs no library for them. Two
 * signs reveal them: a new connection opens the -shm file (inotify), and an
 * existing one holds a lock on the database. A file that nobody uses costs
 * one inotify watch and no timer. */
#ifndef NODE_COPY_READERS_H
#define NODE_COPY_READERS_H

struct database;
struct node;

/* Release the result with free(). */
struct readers *readers_new(void);

void readers_start(struct node *n);
void readers_stop(struct node *n);
/* Starts again if there was no inotify instance. Call it periodically. */
void readers_retry(struct node *n);

/* Returns true if the watch for `db` has failed. Its next step tries again. */
bool readers_lack_watch(const struct database *db);

/* Returns true if a program has used the file within the last minute. Call it
 * at every step of the database, which is woken when the answer changes. */
bool readers_check(struct node *n, struct database *db);

#endif
