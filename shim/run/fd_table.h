/* The table from the programs' descriptors to their uses (served.h).
 *
 * It owns `given`, `open_us` and `wal_span` of each use. Only served.c calls
 * it, and holds its mutex unless a comment says otherwise. */
#ifndef SHIM_RUN_FD_TABLE_H
#define SHIM_RUN_FD_TABLE_H

#include "shim/run/served.h"

/* The table calls `unused` when a use has lost its last descriptor. */
void fd_table_begin(const struct regions *r, void (*unused)(void));

/* Records that the process of `u` has `file` as descriptor `fd`. */
void fd_table_record(struct use *u, int fd, struct file_id file);
/* Copies the records of a use to that of a child process. */
void fd_table_inherit(const struct use *parent, struct use *child);
/* Moves the records to another use of the same process. */
void fd_table_hand_over(const struct use *from, struct use *to);
/* Removes all references to a use that ends. */
void fd_table_take_back(struct use *u);

/* Returns the use of process `pid`, or else that of a process from which it may
 * have inherited the descriptor, or NULL. */
struct use *fd_table_find(pid_t pid, int fd, struct file_id file);
/* A result of fd_table_find() is valid until this number changes. */
unsigned fd_table_age(void);
/* Returns true if any process has a record for `fd`. It needs no mutex. */
bool fd_table_has_number(int fd);
bool fd_table_is_wal(int fd);
bool fd_table_has_records(void);

/* These implement served_claim_life() and served_count(). */
int fd_table_claim_life(struct use *u, pid_t tid);
int fd_table_count_wals(const struct use *u);

/* Forgets closed descriptors if a sweep is due. Returns the milliseconds until
 * the next sweep. */
int fd_table_sweep(void);

#endif
