/* The socket on which programs ask for a file in -db-dir to be replicated. */
#ifndef NODE_DIRECTORY_FOLDER_NEWS_H
#define NODE_DIRECTORY_FOLDER_NEWS_H

#include <stddef.h>
#include <uv.h>

#include "node/sessions/refusal_log.h"

/* It must pass `reply` to folder_news_answer(), now or later. */
typedef void folder_request(void *arg, const char *file, int reply);

struct folder_news {
    uv_poll_t poll;
    int fd;            /* It is 0 before the first attempt, or -errno. */
    uint64_t identity; /* The result of socket_identity() after binding. */
    uv_loop_t *loop;
    const char *dir;
    folder_request *request;
    void *arg;
    struct refusal_log refusals;
};

/* Set `loop`, `dir`, `request` and `arg` first. Logs a failure; the node then
 * finds databases by scanning only. */
void folder_news_open(struct folder_news *news);
/* Closes `fd`, which may be -1. `why` is empty unless the file is refused. */
void folder_news_answer(int fd, const char *why);
/* Recreates the socket if it was moved, deleted or never opened. Call this
 * periodically. */
void folder_news_repair(struct folder_news *news);
/* The caller closes `poll` first, if its `data` is set. */
void folder_news_close(struct folder_news *news);

#endif
