/* Refuses a mistyped -files whose last part is correct. The program would use
 * its real directory unmirrored, while the wrong one received the files. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/path.h"
#include "hosting/mirror/state.h"

/* Writes the path from the directory of the singleton's database to DIR. */
static void relative_path(const struct mirror *m, char out[PATH_MAX])
{
    char from[PATH_MAX + 1], to[PATH_MAX + 1];
    size_t common = 0, used = 0;

    if (realpath(path_directory(m->options->database, out), from) == NULL ||
        realpath(m->root->path, to) == NULL) {
        snprintf(out, PATH_MAX, "%s", m->root->path);
        return;
    }
    memcpy(from + strlen(from), "/", 2);
    memcpy(to + strlen(to), "/", 2);
    for (size_t i = 0; from[i] != '\0' && from[i] == to[i]; i++) {
        common = from[i] == '/' ? i + 1 : common;
    }
    for (size_t i = common; from[i] != '\0' && used + 4 < PATH_MAX; i++) {
        if (from[i] == '/') {
            used += (size_t)snprintf(out + used, 4, "../");
        }
    }
    snprintf(out + used, PATH_MAX - used, "%s", to + common);
}

void location_record(struct mirror *m)
{
    char relative[PATH_MAX];

    relative_path(m, relative);
    files_db_add_location(&m->db, m->root->path, relative);
}

void location_check(struct mirror *m)
{
    char relative[PATH_MAX];
    const char *other;

    if (m->root->is_named || !m->db.head.complete ||
        m->index.position.location == location_hash(m)) {
        return;
    }
    relative_path(m, relative);
    other = files_db_other_location(&m->db, m->root->path, relative);
    if (other != NULL) {
        failure_set(&m->failure,
                    "-files %s is %s on another host. Correct the path. If the "
                    "program does use this directory here, write -files %s=%s",
                    m->root->path, other, m->root->name, m->root->path);
    }
    m->index.position.location = location_hash(m);
}

int64_t location_hash(const struct mirror *m)
{
    return (int64_t)hash_text(m->root->path) | 1;
}
