/* A program's rename or delete of a database, from its call to its result.
 *
 *   CHECKING --> PROPOSED --> APPLYING --> CONFIRMING
 *      ^------------+ rejected, because another change came first
 *
 * The result waits until this node's disk shows the change, and for up to a
 * second until the disks of the connected peers do. */
#ifndef NODE_FILES_FILE_REQUEST_H
#define NODE_FILES_FILE_REQUEST_H

#include "node/catalog/detach.h"
#include "wire/session.h"

struct file_call {
    enum file_operation operation;
    char path[PATH_MAX], target[PATH_MAX]; /* Both are resolved. */
    struct singleton_instance caller;
    /* It is called from the loop with FILE_PENDING once a second, and then once
     * with the result and text of struct session_file. */
    void (*answer)(void *arg, uint32_t result, const char *text);
    void *arg;
};

/* The caller has checked the program's permissions. */
void file_request_begin(struct node *n, const struct file_call *call);

void file_requests_detached(struct node *n, const struct former *db);
/* Handles EXTENSION_FILES. */
void file_requests_receive(struct node *n, uint64_t peer, const void *body,
                           size_t len);
/* Answers all requests when the node stops. */
void file_requests_close(struct node *n);

/* Returns true while a program waits for a call on the file at `path`. */
bool file_request_is_open(const struct node *n, const char *path);

#endif
