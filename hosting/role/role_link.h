/* The connection between a singleton's supervisor and its node. */
#ifndef HOSTING_ROLE_ROLE_LINK_H
#define HOSTING_ROLE_ROLE_LINK_H

#include <limits.h>

#include "base/buf.h"
#include "wire/session.h"
#include "wire/singleton_details.h"

struct role_link {
    const char *path; /* The resolved path of the database; borrowed. */
    int fd;           /* -1 while not connected. */
    bool asked;       /* An answer is outstanding. */
    bool has_news;    /* The last answer is outdated. */
    struct buf in;
    char why[PATH_MAX + 512]; /* The reason for the last failure. */
};

void role_link_init(struct role_link *l, const char *path);
void role_link_close(struct role_link *l);

/* These two functions do not block, because a node that hangs must not delay
 * the end of the program. They return 0, or an error with a reason in l->why:
 * ERR_READONLY is permanent, and ERR_NOT_FOUND means that no node listens.
 * role_link_receive() returns ERR_SHORT while the answer is outstanding. */
int role_link_ask(struct role_link *l, const struct session_singleton *request,
                  const struct singleton_details *details);
int role_link_receive(struct role_link *l, struct session_singleton *answer,
                      struct singleton_details *details);

/* Takes the database's write lock on a new connection and releases it again.
 * Blocks for a few seconds at most. Returns 0, or an error with a reason in
 * l->why; -ENOENT means that the database has no file. */
int role_link_pass_lock(struct role_link *l);

#endif
