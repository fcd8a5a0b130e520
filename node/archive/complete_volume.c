/* RAFT/restored records that -archive-restore has finished on this volume. The
 * application of -exec then starts without an answer from the archive. The Raft
 * log alone cannot show that, since a restore may have been interrupted. */
#include "node/archive/complete_volume.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "base/err.h"
#include "base/log.h"
#include "base/new_file.h"
#include "base/state_file.h"
#include "node/archive/state.h"

#define RECORD_BYTES (UUID_TEXT_BYTES + 17)

static void path_of(const struct archiver *a, char path[PATH_MAX + 16])
{
    snprintf(path, PATH_MAX + 16, "%s/" COMPLETE_VOLUME_FILE,
             a->node->options->raft_path);
}

/* Another cluster, archive or -db-dir may have more to restore. */
static void describe(const struct archiver *a, char record[RECORD_BYTES])
{
    const char *url = a->auto_restores.slots[0].task.storage->url;
    const char *db_dir = a->node->options->db_dir;
    struct uuid cluster = groups_cluster(a->node->groups);
    char text[UUID_TEXT_BYTES];

    uuid_text(&cluster, text);
    snprintf(record, RECORD_BYTES, "%s %016" PRIx64, text,
             XXH3_64bits_withSeed(url, strlen(url),
                                  XXH3_64bits(db_dir, strlen(db_dir))));
}

/* Empties `expected`, so that the caller can tell that the file had a line. */
static bool compare_line(void *expected, const char *line)
{
    char *record = expected;
    bool same = strcmp(record, line) == 0;

    record[0] = '\0';
    return same;
}

bool complete_volume_is_recorded(const struct archiver *a)
{
    char path[PATH_MAX + 16], record[RECORD_BYTES];

    path_of(a, path);
    describe(a, record);
    return state_file_read(path, compare_line, record) == 0 &&
           record[0] == '\0';
}

void archiver_note_restored(const struct node *n)
{
    const struct archiver *a = n->archiver;
    char path[PATH_MAX + 16], record[RECORD_BYTES];
    FILE *f;
    int rv;

    if (a == NULL || !a->options->restore || complete_volume_is_recorded(a)) {
        return;
    }
    path_of(a, path);
    describe(a, record);
    f = new_file_begin(path);
    rv = f == NULL ? -errno : 0;
    if (f != NULL) {
        fprintf(f, "%s\n", record);
        rv = new_file_end(f, path);
    }
    if (rv != 0) {
        log_warn("archive",
                 "why=\"cannot write %s: %s. After a restart, the application "
                 "will wait for the archive. Check the disk of -raft-path\"",
                 path, err_str(rv));
    }
}
