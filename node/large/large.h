/* Large transactions, whose pages do not pass through the Raft log.
 *
 * The proposer writes the parts to a *parts file* (parts_file.h), and reports
 * its progress to all members. They copy the file while it grows. The log gets
 * one small entry without pages, which is accepted like any other. Two rules
 * make that safe:
 *
 * 1. The entry is sent only while a majority of the voters reports a complete,
 *    synced file (proposer.c). Witnesses store it too.
 * 2. A complete file is deleted only if the transaction can no longer be
 *    accepted, or if the log could drop it too (retention.c).
 *
 * A node that sees the entry first copies the file from any node that has it
 * (copying.c). If none does, it fetches the pages of a database file.
 * tests/model/parts_files.pml checks the rules. */
#ifndef NODE_LARGE_LARGE_H
#define NODE_LARGE_LARGE_H

#include "node/node.h"

/* ---- files.c ---- */
/* Finds the files of the previous run. A crash may have left a name unsynced,
 * but store_start() syncs the directory before the node can report a file. */
void large_start(struct node *n);
/* Call this when no job can be running. */
void large_close(struct node *n);

/* ---- proposer.c ---- */
extern const struct large_env large_env;

/* ---- copying.c ---- */
void large_receive(struct node *n, uint64_t peer, const void *body, size_t len);

/* ---- loading.c ---- */
/* Gives the database's next pending transaction its parts, if it lacks them. */
void large_step(struct node *n, struct database *db);

/* ---- retention.c ---- */
/* Call this once a second. */
void large_tick(struct node *n);

#endif
