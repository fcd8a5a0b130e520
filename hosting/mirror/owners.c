#include "hosting/mirror/owners.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/listing.h"
#include "base/match.h"

#define NAME_BYTES 256
#define NUMBER_MASK INT64_C(0xffffffff)
#define NO_NUMBER INT64_C(-1)
/* This name stands for the mirror's own user or group, if that has no name. */
#define OWN "."

/* If `name` is empty, finds the name of *number, and otherwise the number of
 * `name`. The C library's functions would not work in a static program. */
static bool look_up(bool is_group, char name[NAME_BYTES], int64_t *number)
{
    for_each_line (l, is_group ? "/etc/group" : "/etc/passwd") {
        char *rest = l.text, *end;
        const char *own = strsep(&rest, ":");
        int64_t id;

        if (strsep(&rest, ":") == NULL || rest == NULL) {
            continue;
        }
        id = strtoll(rest, &end, 10);
        if (end != rest &&
            (name[0] == '\0' ? id == *number : strcmp(own, name) == 0)) {
            snprintf(name, NAME_BYTES, "%s", own);
            *number = id;
            return true;
        }
    }
    return false;
}

static int64_t own_number(bool is_group)
{
    return is_group ? getegid() : geteuid();
}

/* Either number of `wanted` is NO_NUMBER, and is filled if it is cached. */
static bool recall(const struct owners *o, struct owner *wanted)
{
    for (unsigned i = 0; i < o->count && i < OWNERS_CACHED; i++) {
        const struct owner *c = &o->cache[i];

        if (c->is_group == wanted->is_group &&
            (c->local == wanted->local || c->stored == wanted->stored)) {
            *wanted = *c;
            return true;
        }
    }
    return false;
}

static void remember(struct owners *o, const struct owner *owner)
{
    o->cache[o->count++ % OWNERS_CACHED] = *owner;
}

static int64_t encode(struct owners *o, struct files_db *db, bool is_group,
                      bool has_names, int64_t local)
{
    struct owner owner = {is_group, local, NO_NUMBER};
    char name[NAME_BYTES] = "";

    if (!recall(o, &owner)) {
        if (has_names && !look_up(is_group, name, &local) &&
            local == own_number(is_group)) {
            memcpy(name, OWN, sizeof OWN);
        }
        owner.stored = local | files_db_add_name(db, name) << 32;
        remember(o, &owner);
    }
    return owner.stored;
}

void owners_encode(struct owners *o, struct files_db *db, const char *root,
                   struct file_entry *e)
{
    bool has_names = !starts_with(root, OWNERS_VOLUMES "/");

    e->uid = encode(o, db, false, has_names, e->uid);
    e->gid = encode(o, db, true, has_names, e->gid);
}

static enum owners_match decode(struct owners *o, struct files_db *db,
                                bool is_group, int64_t *number)
{
    struct owner owner = {is_group, NO_NUMBER, *number};
    char name[NAME_BYTES];

    if (recall(o, &owner)) {
        *number = owner.local;
        return OWNERS_EXACT;
    }
    *number &= NUMBER_MASK;
    if (owner.stored == *number) {
        return OWNERS_GUESSED;
    }
    snprintf(name, sizeof name, "%s", files_db_name(db, owner.stored >> 32));
    if (strcmp(name, OWN) == 0) {
        *number = geteuid() == 0 ? *number : own_number(is_group);
    } else if (name[0] != '\0' && !look_up(is_group, name, number)) {
        return OWNERS_UNKNOWN;
    }
    owner.local = *number;
    remember(o, &owner);
    return OWNERS_EXACT;
}

enum owners_match owners_decode(struct owners *o, struct files_db *db,
                                struct file_entry *e)
{
    enum owners_match user = decode(o, db, false, &e->uid);
    enum owners_match group = decode(o, db, true, &e->gid);

    return user > group ? user : group;
}
