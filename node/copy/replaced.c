#include "node/copy/replaced.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "node/node.h"

#define WARNINGS_MAX 16u
#define LINE_BYTES (PATH_MAX + DB_NAME_MAX + 128)
#define TEXT_BYTES (2 * LINE_BYTES + 512)

static void record_path(const struct node *n, char out[LINE_BYTES])
{
    snprintf(out, LINE_BYTES, "%s/replaced", n->options->raft_path);
}

static void describe(const char *name, const char *saved, bool accepted,
                     char out[TEXT_BYTES])
{
    if (accepted) {
        snprintf(out, TEXT_BYTES,
                 "DATABASE REPLACED: a file that was put in the place of %s on "
                 "one host replaced it on all nodes, and may lack newer "
                 "commits. The former content is saved as %s. To undo this, "
                 "run marmot restore with that file. Move or delete the file "
                 "to clear this warning",
                 name, saved);
    } else {
        snprintf(out, TEXT_BYTES,
                 "REPLACEMENT REJECTED: a file was put in the place of %s on "
                 "this host, but the cluster has newer commits and keeps its "
                 "content. The file is saved as %s. To use it anyway, run "
                 "marmot restore with that file. Move or delete the file to "
                 "clear this warning",
                 name, saved);
    }
}

void replaced_record(const struct node *n, const char *name, const char *saved,
                     bool accepted)
{
    char path[LINE_BYTES], text[TEXT_BYTES];
    FILE *f;

    describe(name, saved, accepted, text);
    log_error("replaced", "db=%s path=%s why=\"%s\"", name, saved, text);
    record_path(n, path);
    f = fopen(path, "ae");
    if (f != NULL) {
        fprintf(f, "%s %s %s\n", accepted ? "accepted" : "rejected", name,
                saved);
    }
    if (f == NULL || fclose(f) != 0) {
        log_warn("replaced",
                 "path=%s why=\"cannot be written, so health will not show the "
                 "replacement\"",
                 path);
    }
}

void replaced_warnings(const struct node *n,
                       void (*each)(void *arg, const char *text), void *arg)
{
    char path[LINE_BYTES], line[LINE_BYTES], text[TEXT_BYTES];
    unsigned count = 0;
    FILE *f;

    record_path(n, path);
    f = fopen(path, "re");
    if (f == NULL) {
        return;
    }
    while (count < WARNINGS_MAX && fgets(line, sizeof line, f) != NULL) {
        char *rest = NULL;
        const char *outcome = strtok_r(line, " ", &rest);
        const char *name = strtok_r(NULL, " ", &rest);
        const char *saved = strtok_r(NULL, "\n", &rest);
        if (saved != NULL && access(saved, F_OK) == 0) {
            describe(name, saved, strcmp(outcome, "accepted") == 0, text);
            each(arg, text);
            count++;
        }
    }
    fclose(f);
    if (count == 0) {
        unlink(path);
    }
}
