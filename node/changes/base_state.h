/* The pages of a database before the transactions of an event job.
 *
 * The job normally reads the live file, which nobody changes while the job has
 * exclusive access. base_state_detach() switches a running job to a read
 * snapshot, so that commits can continue. */
#ifndef NODE_CHANGES_BASE_STATE_H
#define NODE_CHANGES_BASE_STATE_H

#include <pthread.h>

#include "replication/database.h"

struct base_state {
    const char *path;
    uint32_t pages, page_size; /* Both are 0 if there is no file yet. */
    pthread_mutex_t lock;      /* It protects the remaining fields. */
    struct apply *live;        /* This is db->apply or `own`. */
    struct apply *own;
    struct page_reader *snapshot;
    const struct checksum *checksum; /* NULL if the file is not scanned yet. */
    struct checksum copy;            /* A snapshot is verified against this. */
    bool failed;                     /* No snapshot could be taken. */
};

/* Runs on the loop. With `own_handle`, db->apply is not used, because the file
 * is not open yet or another job is using it. Returns 0 or an error; call
 * base_state_close() in both cases. */
int base_state_open(struct base_state *b, struct database *db, bool own_handle);
void base_state_close(struct base_state *b);

/* Runs on any thread. Returns ERR_MISMATCH for a corrupt page. */
int base_state_read(struct base_state *b, uint32_t number, uint8_t *image);

/* Runs on the loop. Returns false if a read is in progress. After it returns
 * true, the file may change: reads use a snapshot, or fail if there is none. */
bool base_state_detach(struct base_state *b);

#endif
