/* The state of one mirrored directory, and the steps that mirror.c runs on it.
 *
 *   active host:  tree --scan.c--> index --upload.c--> files database
 *   standby:      files database --download.c--> tree and index
 *
 * The steps run inside the transactions that mirror.c has opened. */
#ifndef HOSTING_MIRROR_STATE_H
#define HOSTING_MIRROR_STATE_H

#include "hosting/mirror/files_db.h"
#include "hosting/mirror/index.h"
#include "hosting/mirror/mirror.h"
#include "hosting/mirror/mounts.h"
#include "hosting/mirror/options.h"
#include "hosting/mirror/owners.h"
#include "hosting/mirror/saved.h"
#include "hosting/mirror/tree.h"
#include "hosting/mirror/watcher.h"

/* A file that has waited this long for the mirror is reported. */
#define MIRROR_LAGGING_S 30
#define MIRROR_LAGGING_MS (MIRROR_LAGGING_S * INT64_C(1000))

/* Unless a commit waits for it, a deletion stays queued for this long. */
#define UPLOAD_DELETE_MS 1000

#define MIRROR_PREFIXES 256u

/* mirror.c has the diagram. */
enum mirror_stage {
    STAGE_COPYING,   /* The directory may differ from the mirror. */
    STAGE_CURRENT,   /* It has been equal to the mirror, and follows it. */
    STAGE_CLAIMING,  /* This host has the role, but is not the writer yet. */
    STAGE_PREPARING, /* It is the writer, and applies the earlier commits. */
    STAGE_RUNNING,   /* The program may use the directory. */
    STAGE_STOPPING,  /* It has exited in order. */
    STAGE_CRASHED,   /* Any file that is not queued yet may be unfinished. */
    MIRROR_STAGES
};

struct tickets {
    uint64_t newest;
    struct ticket_lane {
        uint64_t stored, queued;
        int64_t
            scan_ms; /* The changes of `queued` were queued by then; or 0. */
    } lanes[FILES_LANES];
    bool is_idle; /* The last step has left no awaited change in the queues. */
    int64_t store_ms; /* The last step has stored changes then; or 0. */
    int64_t step_ms;  /* The last such step has cost this much. */
};

/* What survey.c has found in this step. The times are INT64_MAX, or say since
 * when the other directories have had a file of some kind in their queues. */
struct survey {
    bool has_scanned; /* Otherwise, no deletion may be stored. */
    bool must_repeat; /* The renames have not paused. */
    bool is_slow;     /* A held change waits for a large or open file. */
    int64_t queued_ms, awaited_ms;
    int64_t large_ms; /* This file is large and awaited. */
};

/* After a switchover, scan.c examines all files, a few in each step. */
struct sweep {
    bool is_active;
    struct index_row last; /* Its path is empty at the beginning. */
};

struct upload {
    int fd; /* It is -1 unless a file is being read. */
    struct index_row row;
    struct file_entry entry;
};

struct mirror {
    const struct mirror_options *options;
    const struct mirror_root *root;
    struct list directories; /* This ring has all mirrors of the process. */
    struct failure failure;
    struct tree tree;
    struct watcher watcher;
    struct state_directory state;
    struct file_index index;
    struct owners owners;
    struct files_db db;
    struct upload large;    /* upload.c stores it over several transactions. */
    struct tickets tickets; /* tickets.c owns them. */
    struct survey survey;
    struct sweep sweep;
    int64_t listed_ms; /* scan.c last began to list all files then. */
    /* download.c remembers the beginnings of the large files that it wrote. */
    uint64_t prefixes[MIRROR_PREFIXES];
    struct {
        int32_t pid;
        int64_t since_ms;
    } dying;         /* scan.c has seen this program exit. */
    int64_t full_ms; /* problems.c has found the disk full since then; or 0. */
    int64_t
        space_ms; /* It last found space to mirror in this run then; or 0. */
    uint8_t chunk[MIRROR_CHUNK_BYTES]; /* Any step may use this buffer. */

    /* opening.c owns these fields. */
    char index_path[PATH_MAX + 64];
    struct stat index_file, db_file; /* These files are the open ones. */
    struct mounts mounts;
    int64_t run_mounts; /* The program has started with this hash; or 0. */
    bool remounted;     /* The hash has changed since. */
    bool marked;        /* The open tree has the mark of local_files.h. */
    int registration;   /* This descriptor is from uploads.h; or -1. */

    /* mirror.c owns the remaining fields. */
    struct mirror_request request;
    int64_t now_ms;
    enum mirror_stage stage;
    bool scans_awaited;    /* This scan serves a ticket of another directory. */
    bool import_requested; /* TREE_IMPORT existed before the last claim. */
    int64_t import_ms;     /* The first content was queued then; or 0. */
    int64_t current_ms;    /* The directory last had all changes then. */
    int64_t flaws_ms;      /* Missing attributes are next set again then. */
    int64_t scan_ms;       /* Without inotify, the next scan is due then. */
    int64_t retry_ms;      /* No step runs earlier, because one has failed. */
    int64_t failed_ms; /* All steps have failed since then, unless it is 0. */
};

static inline void mirror_note_progress(const struct mirror *m)
{
    if (m->options->on_progress != NULL) {
        m->options->on_progress(m->options->arg);
    }
}

static inline struct mirror *mirror_next(const struct mirror *m)
{
    return LIST_ENTRY(m->directories.next, struct mirror, directories);
}

/* Returns true while the directory is right, and must not be changed: from the
 * moment at which the program may start until its last changes are queued. */
static inline bool mirror_is_live(const struct mirror *m)
{
    return m->request.phase >= MIRROR_RUNNING || m->stage >= STAGE_RUNNING;
}

/* ---- mirror.c ---- */

/* Call this when the directory must be compared with the mirror again. */
void mirror_doubt_directory(struct mirror *m);

/* Queues the changes that are due, or also the `awaited` ones, outside the
 * directory's own step. Returns false if the directory cannot be scanned. */
bool mirror_scan_again(struct mirror *m, int64_t now_ms, bool awaited);

/* ---- opening.c ---- */

/* These open the tree and the index, or the files database, or open them again
 * if other files are at their paths. */
bool opening_directory(struct mirror *m);
bool opening_database(struct mirror *m);
void opening_close(struct mirror *m);

/* Fails if a mount of the directory is missing, or has changed while the
 * directory is live. */
bool opening_check_mounts(struct mirror *m);

/* Lets nodes and programs know that the directory is mirrored. */
void opening_mark(struct mirror *m);

/* ---- conversion.c ---- */

/* Call these before and after the index is opened. */
bool conversion_begin(struct mirror *m);
bool conversion_finish(struct mirror *m);

/* Returns true if saved files of version 1.0.0 are still in the directory. */
bool conversion_has_left_files(const struct mirror *m);

/* ---- download.c ---- */

/* While the directory is live, the first two functions change only the index,
 * so that the next scan stores the local files instead. */

/* Applies some of the mirror's changes. Returns true if none is left. */
bool download_changes(struct mirror *m);

/* Prepares to apply all entries again, and removes the files that have none. */
void download_restart(struct mirror *m);

/* Makes one path equal to the mirror. */
void download_path(struct mirror *m, const char *path);

/* Sets missing attributes again. Returns true if more may be possible. */
bool download_flawed(struct mirror *m);

/* ---- scan.c ---- */

enum scan_policy {
    SCAN_RECORD, /* Local changes are queued for the mirror. */
    SCAN_REVERT  /* Local changes are saved and undone. */
};

/* Examines the paths that may have changed. With `all`, the program does not
 * run, and no path waits to settle. */
void scan_changes(struct mirror *m, enum scan_policy policy, bool all);

/* Returns true if the program is exiting, and the supervisor has not yet said
 * how. A file that was found closed before this call may then be unfinished. */
bool scan_may_have_crashed(struct mirror *m);

/* ---- upload.c ---- */

/* Returns true if upload_changes() has a change to store now. */
bool upload_is_due(struct mirror *m);

/* Stores some of the queued changes. */
void upload_changes(struct mirror *m);

/* Forgets the progress of a large file, which stays in its queue. */
void upload_cancel(struct mirror *m);

/* Returns since when the oldest file has been queued, or INT64_MAX. */
int64_t upload_oldest_ms(struct mirror *m);

/* Returns true if a commit waits for this queued change. It does not for an
 * exempt file (heat.h), or for an open one that has only rested. */
bool upload_is_awaited(const void *mirror, const struct index_row *row);

/* Returns since when the oldest awaited row has had `state`, or INT64_MAX. */
int64_t upload_oldest_awaited_ms(struct mirror *m, enum index_state state);

/* Returns since when the oldest awaited change has been queued, or INT64_MAX.
 * The large lane includes the small one. */
int64_t upload_awaited_ms(struct mirror *m, enum files_lane lane);

/* Sets all of `e` but the bytes of e->content. */
void upload_make_entry(struct mirror *m, const struct tree_file *f,
                       struct file_entry *e);
/* Stores an entry whose chunks are stored. Returns false if its directory has
 * vanished. */
bool upload_finish(struct mirror *m, struct index_row *row,
                   const struct file_entry *e);

/* ---- moves.c ---- */

/* Returns true if storing `path` would remove the entry of a moved file. */
bool moves_hold(struct mirror *m, const char *path, bool is_directory);

/* Ends the holds from before `known_ms` that are no longer needed. If files are
 * queued, pass `is_busy` to bound the work. Returns false after a failure. */
bool moves_release(struct mirror *m, int64_t known_ms, bool is_busy);

/* These find and break the cycles of files that hold each other. */
bool moves_must_park(struct mirror *m);
void moves_park(struct mirror *m);

/* ---- survey.c ---- */

/* Fills m->survey, if a change waits for that. Call this after the scan,
 * outside the transactions. Returns true if it should be repeated at once. */
bool survey_directories(struct mirror *m);

/* ---- growth.c ---- */

/* Looks for open files that have grown. Returns true if growth_store() has
 * work. That returns true if it has ended the wait of other changes. */
bool growth_check(struct mirror *m);
bool growth_store(struct mirror *m);

/* Returns true if an open file has bytes that the mirror lacks. */
bool growth_is_pending(const struct mirror *m);

/* Returns true if this queued change must wait for an open file. */
bool growth_precedes(const struct mirror *m, const struct index_row *row);

/* Call this after a failure, which may have undone growth_store(). */
void growth_owe_all(struct mirror *m);

/* ---- tickets.c ---- */

void tickets_begin_step(struct mirror *m);

/* Returns true if a ticket waits for a scan, which tickets_note_scan() reports.
 * After tickets_rescan(), the tickets in progress need another. */
bool tickets_need_scan(const struct mirror *m);
void tickets_note_scan(struct mirror *m);
void tickets_rescan(struct mirror *m);

/* Returns true if this step's scan has served a ticket. */
bool tickets_have_scanned(const struct mirror *m);

/* Call this for each file that a step works on. If a commit waits for the file,
 * the step adds to its cost (heat.h). */
void tickets_charge(struct mirror *m, const struct upload *u);

/* Call this outside the transactions, once the queues are up to date. */
void tickets_note_progress(struct mirror *m);

/* ---- git_order.c ---- */

/* Returns true if the file, as it was before this call, is a Git reference that
 * may need an object which the mirror lacks. */
bool git_reference_must_wait(struct mirror *m, const char *path);

/* ---- location.c ---- */

/* Records in a write transaction where this host has the directory. */
void location_record(struct mirror *m);

/* Fails if a directory without NAME= is at a new path that no active host has
 * had, neither absolutely nor relative to the singleton's database. */
void location_check(struct mirror *m);

int64_t location_hash(const struct mirror *m);

/* ---- problems.c ---- */

/* Fills those texts of `report` that are still empty. */
void mirror_report_problems(struct mirror *m, struct mirror_report *report);

#endif
