/* The names of the files that SQLite and Marmot keep among a user's files.
 *
 * A sidecar has the name of its database, followed by a suffix. Marmot's other
 * names begin with ".marmot". base/saved_file.h names the saved copies. */
#ifndef BASE_SIDECAR_H
#define BASE_SIDECAR_H

#include <fnmatch.h>
#include <string.h>

/* ---- sidecars ------------------------------------------------------------ */

#define SIDECAR_WAL "-wal"
#define SIDECAR_SHM "-shm"
#define SIDECAR_JOURNAL "-journal"
#define SIDECAR_SOCKET "-marmot" /* It marks the database as replicated. */
/* This file holds the state of the write lock. */
#define SIDECAR_SLOT "-marmot-slot"
/* A full copy of the database has this suffix until it is installed. */
#define SIDECAR_IMAGE ".marmot-image"
/* No database is named "*-marmot", so this is not the image of another one. */
#define SIDECAR_DRAFT SIDECAR_SOCKET SIDECAR_IMAGE

/* A file with this suffix marks a follower's copy if its text has this prefix.
 * The name alone means nothing, so sidecar_classify() does not know it. */
#define FOLLOWER_MARKER_SUFFIX "-follow"
#define FOLLOWER_MARKER_PREFIX "marmot-follower-"
/* A directory that a follower keeps has its marker under this name. */
#define FOLLOWER_DIRECTORY_MARKER ".marmot-follow"
/* A follower's state directory has the name of its marker and this suffix. */
#define FOLLOWER_STATE_SUFFIX ".d"

enum sidecar_kind {
    SIDECAR_KIND_NONE,
    SIDECAR_KIND_SQLITE,
    SIDECAR_KIND_SOCKET,
    SIDECAR_KIND_NODE /* Any other sidecar that a node creates. */
};

/* Classifies `name` by its suffix. For a sidecar, writes the length of the
 * database's name, which is never 0, unless `database_len` is NULL. */
static inline enum sidecar_kind sidecar_classify(const char *name,
                                                 size_t *database_len)
{
    static const struct {
        const char *suffix;
        enum sidecar_kind kind;
    } table[] = {
        {SIDECAR_WAL, SIDECAR_KIND_SQLITE},
        {SIDECAR_SHM, SIDECAR_KIND_SQLITE},
        {SIDECAR_JOURNAL, SIDECAR_KIND_SQLITE},
        {SIDECAR_SOCKET, SIDECAR_KIND_SOCKET},
        {SIDECAR_SLOT, SIDECAR_KIND_NODE},
        {SIDECAR_IMAGE, SIDECAR_KIND_NODE},
    };
    size_t len = strlen(name);

    for (size_t i = 0; i < sizeof table / sizeof *table; i++) {
        size_t cut = strlen(table[i].suffix);

        if (len > cut && strcmp(name + len - cut, table[i].suffix) == 0) {
            if (database_len != NULL) {
                *database_len = len - cut;
            }
            return table[i].kind;
        }
    }
    return SIDECAR_KIND_NONE;
}

/* Writes the path of a sidecar to `out`, and returns `out`. If the path does
 * not fit, `out` is empty: a truncated path could name the database itself. */
static inline char *sidecar_path(char *out, size_t size, const char *database,
                                 const char *suffix)
{
    out[0] = '\0';
    if (strlen(database) + strlen(suffix) < size) {
        memcpy(stpcpy(out, database), suffix, strlen(suffix) + 1);
    }
    return out;
}

/* ---- other names --------------------------------------------------------- */

#define OWN_PREFIX ".marmot"

/* The node's socket for a claimed directory. */
#define FOLDER_SOCKET ".marmot"
#define CLAIM_FILE ".marmot-claim"    /* See vfs/shared/managed.h. */
#define RULES_FILE ".marmot-rules"    /* See vfs/shared/directory_rules.h. */
#define RAFT_DIRECTORY ".marmot-raft" /* The default with -db-dir. */
/* A rename prepares its files under this prefix. The node ignores them. */
#define STAGED_PREFIX ".marmot-staged-"
/* A socket has this prefix and a process id until it is ready. */
#define NEW_SOCKET_PREFIX ".marmot-new-"
/* For a staged restore, the node opens only a file with this prefix. It must
 * never open a live database directly, because closing it would drop the node's
 * locks. */
#define RESTORE_FILE_PREFIX ".marmot-restore-"

/* This directory is always excluded. -files keeps a local database in it. */
#define MIRROR_STATE ".marmot-files"
/* The state directories of -files have names with this prefix. */
#define LOCAL_FILES_STATE_PREFIX ".marmot-mirror-"
/* This empty file asks the host to supply the mirror's first content. */
#define TREE_IMPORT ".marmot-import"
/* A new mirrored file has this name in its directory until it is whole. The
 * digits are arbitrary, and keep it from replacing a user's file. */
#define TREE_DRAFT ".marmot-draft-7c1e94b05fd2a638"
#define TREE_DISPLACED ".marmot-saved-" /* See tree_displace_parent(). */

#define HEX_8 "[0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f]"

enum own_name {
    OWN_NAME_TEMPORARY, /* The file can exist before it has a mark. */
    OWN_NAME_DIRECTORY
};

/* Returns true if `base_name` has the form of one of Marmot's names of that
 * kind. The patterns are narrow, because users choose the names of uploads. */
static inline bool own_name_matches(const char *base_name, enum own_name kind)
{
    static const struct {
        const char *pattern;
        enum own_name kind;
    } table[] = {
        {TREE_DRAFT, OWN_NAME_TEMPORARY},
        {STAGED_PREFIX HEX_8 "*", OWN_NAME_TEMPORARY},
        {NEW_SOCKET_PREFIX "[1-9]*", OWN_NAME_TEMPORARY},
        {RESTORE_FILE_PREFIX "??????", OWN_NAME_TEMPORARY},
        {RESTORE_FILE_PREFIX "??????[-.]*", OWN_NAME_TEMPORARY},
        {CLAIM_FILE ".new", OWN_NAME_TEMPORARY},
        {RULES_FILE ".new", OWN_NAME_TEMPORARY},
        {"*" SIDECAR_DRAFT, OWN_NAME_TEMPORARY},
        {MIRROR_STATE, OWN_NAME_DIRECTORY},
        {LOCAL_FILES_STATE_PREFIX "*", OWN_NAME_DIRECTORY},
        {RAFT_DIRECTORY, OWN_NAME_DIRECTORY},
        {TREE_DISPLACED "[1-9]*-[0-9]*", OWN_NAME_DIRECTORY},
    };

    for (size_t i = 0; i < sizeof table / sizeof *table; i++) {
        if (table[i].kind == kind &&
            fnmatch(table[i].pattern, base_name, 0) == 0) {
            return true;
        }
    }
    return false;
}

#endif
