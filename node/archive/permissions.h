/* Records the mode and the owner of a database's local file in its row. */
#ifndef NODE_ARCHIVE_PERMISSIONS_H
#define NODE_ARCHIVE_PERMISSIONS_H

#include "wire/file_access.h"

struct archiver;
struct tracked;

struct permissions {
    enum {
        PERMISSIONS_UNKNOWN,  /* The node has not examined the file. */
        PERMISSIONS_RECORDED, /* The index needs nothing from this node. */
        PERMISSIONS_FOUND,    /* `seen` is what the node found at first. */
        PERMISSIONS_CHANGED   /* The node has seen a change to `seen`. */
    } state;
    struct file_access seen;
    bool is_current; /* Clear it to have the file examined again. */
};

/* Asks for a record if the index lacks a change. t->offer must be current. */
void permissions_review(struct archiver *a, struct tracked *t);
/* Updates a row's permissions from the file. Returns true if they changed. */
bool permissions_apply(const struct tracked *t, struct file_access *recorded);

#endif
