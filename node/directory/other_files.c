#include "node/directory/other_files.h"

#include <stdio.h>
#include <string.h>

void other_files_add(struct other_files *o, const char *file)
{
    size_t top = strcspn(file, "/") + 1;
    char *name;

    o->count++;
    if (o->named == OTHER_FILES_NAMED ||
        (o->named > 0 && strncmp(o->names[o->named - 1], file, top) == 0)) {
        return;
    }
    name = o->names[o->named++];
    snprintf(name, sizeof *o->names, "%s", file);
}

void other_files_describe(const struct other_files *o, const char *directory,
                          char *out, size_t size)
{
    char list[OTHER_FILES_NAMED * (sizeof *o->names + 2) + 32] = "";
    char *end = list;

    for (unsigned i = 0; i < o->named; i++) {
        end = stpcpy(stpcpy(end, i > 0 ? ", " : ""), o->names[i]);
    }
    if (o->count > o->named) {
        snprintf(end, 32, " and %u more", o->count - o->named);
    }
    snprintf(out, size,
             "%s has files that are not SQLite databases, and other hosts do "
             "not get them: %s. If the application needs them after a "
             "failover, share them in another way. -db-exclude PATTERN "
             "silences this notice",
             directory, list);
}
