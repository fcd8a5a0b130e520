/* Extends a claim of version 1.2.0 to the subdirectories of -db-dir, once that
 * cannot merge databases that are separate on each host. */
#ifndef NODE_DIRECTORY_SUBDIRS_UPGRADE_H
#define NODE_DIRECTORY_SUBDIRS_UPGRADE_H

#include "base/buf.h"
#include "wire/file_message.h"

struct conditions;
struct folder;
struct node;

/* Part of struct folder. A zeroed struct has not begun a survey. */
struct subdirs_upgrade {
    /* The questions of the survey: relative paths, each with its zero byte,
     * and then the empty path. */
    struct buf paths;
    size_t current;            /* The offset of the open question. */
    size_t current_at_walk;    /* `current` at the end of the last walk. */
    uint64_t clear[NODES_MAX]; /* These members have answered it with CLEAR. */
    unsigned n_clear;
    uint64_t conflict; /* This member has a file at its path; or 0. */
};

void subdirs_upgrade_close(struct subdirs_upgrade *u);

/* A walk has found these files, each with its zero byte. */
void subdirs_upgrade_walked(struct folder *f, const struct buf *files);

/* The node calls this once a second. It clears options->subdirs_local. */
void subdirs_upgrade_tick(struct folder *f);

/* Handles FILE_MESSAGE_SURVEY and its answers. */
void subdirs_upgrade_receive(struct node *n, uint64_t peer,
                             const struct file_message *m);

/* Says what keeps this host's databases in subdirectories local. */
void subdirs_upgrade_conditions(const struct folder *f,
                                struct conditions *found);

#endif
