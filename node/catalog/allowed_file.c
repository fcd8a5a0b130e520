#include "node/catalog/allowed_file.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/err.h"
#include "vfs/shared/slot_word.h"

/* Behind a database's name: files of SQLite and of ours. */
static const char *const beside[] = {"-wal", "-shm", "-journal", "-marmot",
                                     ("-marmot" SLOT_SUFFIX)};

bool allowed_is_store(const struct node *n, const char *path)
{
    char store[PATH_MAX + 16], real[PATH_MAX];

    snprintf(store, sizeof store, "%s/store.db", n->options->raft_path);
    return realpath(store, real) != NULL && strcmp(real, path) == 0;
}

/* Logs, lists and commands have one path a line. */
static bool is_printable(const char *path)
{
    for (; *path != '\0'; path++) {
        if ((unsigned char)*path < ' ' || *path == 127) {
            return false;
        }
    }
    return true;
}

static bool is_beside(const char *path, const char *database)
{
    size_t len = strlen(database);

    if (strncmp(path, database, len) != 0) {
        return false;
    }
    for (size_t i = 0; i < sizeof beside / sizeof beside[0]; i++) {
        if (strcmp(path + len, beside[i]) == 0) {
            return true;
        }
    }
    return false;
}

static int clashes(const struct database *other, const char *path, char *why,
                   size_t size)
{
    if (strcmp(other->path, path) == 0) {
        snprintf(why, size, "%s is database %s already", path, other->name);
    } else if (is_beside(path, other->path) || is_beside(other->path, path)) {
        snprintf(why, size,
                 "%s and %s of database %s cannot both be databases: SQLite "
                 "keeps a file of the one under the other's name",
                 path, other->path, other->name);
    } else {
        return 0;
    }
    return ERR_MISMATCH;
}

int allowed_file(const struct node *n, const char *path, char *why, size_t size)
{
    int rv = 0;

    if (!is_printable(path)) {
        snprintf(why, size,
                 "a path with a line break or another control character: "
                 "rename the folder or the file");
        return ERR_MISMATCH;
    }
    for_each_database (db, n) {
        if (rv == 0) {
            rv = clashes(db, path, why, size);
        }
    }
    return rv;
}

/* SQLite looks for the -wal beside the name by which it was opened: through
 * another one a program would write past everybody. A file that was kept before
 * is kept on; copies made by links are not worth an outage. */
int allowed_new_file(const char *path, char *why, size_t size)
{
    struct stat st;

    if (stat(path, &st) != 0 || !S_ISREG(st.st_mode) || st.st_nlink == 1) {
        return 0;
    }
    snprintf(
        why, size,
        "%s has %lu names (hard links), and programs that open another one "
        "would write past the cluster: copy it (cp), and put the copy in "
        "its place (mv)",
        path, (unsigned long)st.st_nlink);
    return ERR_MISMATCH;
}
