/* The permissions of a database whose file was not readable by everyone when it
 * was enrolled, or after a later chmod. Nodes that create the file give it
 * these instead of the defaults of its directory. Pure. */
#ifndef WIRE_FILE_ACCESS_H
#define WIRE_FILE_ACCESS_H

#include <stdint.h>

#include "wire/ids.h"

struct file_access {
    uint32_t mode; /* 0 if the file was not restricted. */
    /* The name of the file's owner, or the decimal uid of a user without a
     * name. Empty if the owner was the node's own user. */
    char owner[33];
};

/* Returns `recorded`, or else the mode that the id carries, without an owner.
 * Releases up to 1.2.0 put it there until all members had connected. */
struct file_access file_access_of(const struct file_access *recorded,
                                  const struct uuid *id);

struct buf;
struct unpack;

void file_access_pack(struct buf *out, const struct file_access *access);
/* Sets u->err on failure. */
void file_access_unpack(struct unpack *u, struct file_access *access);

#endif
