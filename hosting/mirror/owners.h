/* Translates the owners and groups of files between hosts.
 *
 * A user often has a different number on each host, so an entry has the
 * writer's number and also a reference to its name (FORMATS.md). Names come
 * from /etc/passwd and /etc/group. Other sources, such as LDAP, give all hosts
 * the same numbers. */
#ifndef HOSTING_MIRROR_OWNERS_H
#define HOSTING_MIRROR_OWNERS_H

#include "hosting/mirror/files_db.h"

#define OWNERS_CACHED 16
/* marmot connect mounts the volumes of containers below this directory. Their
 * users are those of the image, so this host's names do not apply. */
#define OWNERS_VOLUMES "/var/lib/marmot.volumes"

/* The recent translations. Zero it for each transaction. */
struct owners {
    unsigned count;
    struct owner {
        bool is_group;
        int64_t local, stored;
    } cache[OWNERS_CACHED];
};

enum owners_match {
    OWNERS_EXACT,
    OWNERS_GUESSED, /* Version 1.0.0 stored the entry, without names. */
    OWNERS_UNKNOWN  /* This host lacks a name, so the number remains. */
};

/* Replaces this host's numbers in `e` with the form in which they are stored.
 * `root` is the mirrored directory. It needs a write transaction. */
void owners_encode(struct owners *o, struct files_db *db, const char *root,
                   struct file_entry *e);

/* Replaces the stored form in `e` with this host's numbers. */
enum owners_match owners_decode(struct owners *o, struct files_db *db,
                                struct file_entry *e);

#endif
