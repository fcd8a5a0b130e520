#include "node/copy/replaced.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "base/path.h"
#include "base/probe.h"
#include "base/state_file.h"
#include "node/node.h"
#include "pane/conditions.h"

/* Beyond this many saved copies, the others are counted without a check. */
#define CHECKED_MAX 1000u
#define LINE_BYTES (PATH_MAX + DB_NAME_MAX + 128)
#define TEXT_BYTES (2 * LINE_BYTES + 512)

static const char *const words[REPLACED_KINDS] = {
    [REPLACED_ACCEPTED] = "accepted",
    [REPLACED_LATE_LOG] = "late-log",
    [REPLACED_UNKNOWN] = "unknown",
};

static enum replaced_kind kind_of(const char *line)
{
    for (enum replaced_kind kind = 0; kind < REPLACED_KINDS; kind++) {
        if (strncmp(line, words[kind], strlen(words[kind])) == 0) {
            return kind;
        }
    }
    return REPLACED_UNKNOWN; /* Version 1.2.0 also writes "rejected". */
}

static void record_path(const char *raft_path, char out[LINE_BYTES])
{
    snprintf(out, LINE_BYTES, "%s/replaced", raft_path);
}

static void describe(const char *name, const char *saved,
                     enum replaced_kind kind, char out[TEXT_BYTES])
{
    if (kind == REPLACED_LATE_LOG) {
        snprintf(out, TEXT_BYTES,
                 "LOG NOT APPLIED: a -wal or -journal was copied beside %s "
                 "when it was already replicated, so the database can lack "
                 "commits or be corrupt. Run marmot restore with the original "
                 "file. The log is saved with the main file as %s, which is "
                 "valid only if that file is unchanged from the same copy. "
                 "Move both elsewhere to clear this warning",
                 name, saved);
    } else if (kind == REPLACED_ACCEPTED) {
        snprintf(out, TEXT_BYTES,
                 "DATABASE REPLACED: a file that was put in the place of %s on "
                 "one host replaced it on all nodes, and may lack newer "
                 "commits. The former content is saved as %s. To undo this, "
                 "run marmot restore with that file. Move or delete the file "
                 "to clear this warning",
                 name, saved);
    } else {
        snprintf(out, TEXT_BYTES,
                 "COMMITS NOT REPLICATED: the saved copy %s may hold commits "
                 "that the cluster lacks. It was the file of %s on this host, "
                 "and was changed without Marmot or is corrupt. Copy any "
                 "missing rows into the database, or run marmot restore with "
                 "that file to replace all rows. Then move the file elsewhere "
                 "to clear this warning",
                 saved, name);
    }
}

void replaced_record(const struct node *n, const char *name, const char *saved,
                     enum replaced_kind kind)
{
    char path[LINE_BYTES], text[TEXT_BYTES];
    FILE *f;

    if (saved[0] == '\0') {
        return;
    }
    describe(name, saved, kind, text);
    log_error("replaced", "db=%s path=%s why=\"%s\"", name, saved, text);
    record_path(n->options->raft_path, path);
    f = fopen(path, "ae");
    if (f != NULL) {
        fprintf(f, "%s %s %s\n", words[kind], name, saved);
    }
    if (f == NULL || fclose(f) != 0) {
        log_warn("replaced",
                 "path=%s why=\"cannot be written, so health will not show the "
                 "replacement\"",
                 path);
    }
}

struct search {
    const char *file; /* This is the name of the copy, with its slash. */
    bool found;
};

/* A directory can have several paths, so only the file names are compared. */
static bool search_line(void *arg, const char *line)
{
    struct search *s = arg;

    s->found = s->found || (strcmp(path_name(line), s->file) == 0 &&
                            kind_of(line) != REPLACED_ACCEPTED);
    return true;
}

bool replaced_must_keep(const char *raft_path, const char *saved)
{
    struct search s = {path_name(saved), false};
    char path[LINE_BYTES];
    int rv;

    record_path(raft_path, path);
    rv = state_file_read(path, search_line, &s);
    return s.found || (rv != 0 && rv != ERR_NOT_FOUND);
}

struct saved_copies {
    struct conditions *found;
    unsigned count;
};

/* Lines are appended without a sync, so an incomplete line is skipped. */
static bool report_line(void *arg, const char *line)
{
    static const enum condition conditions[REPLACED_KINDS] = {
        [REPLACED_ACCEPTED] = CONDITION_DATABASE_REPLACED,
        [REPLACED_LATE_LOG] = CONDITION_LOG_NOT_APPLIED,
        [REPLACED_UNKNOWN] = CONDITION_SAVED_COMMITS,
    };
    struct saved_copies *copies = arg;
    enum condition c = conditions[kind_of(line)];
    char name[DB_NAME_MAX + 1], text[TEXT_BYTES];
    const char *space = strchr(line, ' ');
    const char *saved = space == NULL ? NULL : strchr(space + 1, ' ');

    if (saved != NULL && copies->found->of[c].count >= CHECKED_MAX) {
        conditions_add_more(copies->found, c, 1);
    } else if (saved != NULL && probe_path(saved + 1) != ERR_NOT_FOUND) {
        snprintf(name, sizeof name, "%.*s", (int)(saved - space - 1),
                 space + 1);
        describe(name, saved + 1, kind_of(line), text);
        conditions_add(copies->found, c, "%s", text);
        copies->count++;
    }
    return true;
}

void replaced_conditions(const struct node *n, struct conditions *found)
{
    char path[LINE_BYTES], why[TEXT_BYTES];
    struct saved_copies copies = {found, 0};
    int rv;

    record_path(n->options->raft_path, path);
    rv = state_file_read(path, report_line, &copies);
    if (rv == 0 && copies.count == 0) {
        unlink(path);
    } else if (rv != 0 && rv != ERR_NOT_FOUND) {
        state_file_explain(rv, path, "remove it", why, sizeof why);
        conditions_add(found, CONDITION_SAVED_COMMITS, "%s", why);
    }
}
