/* Decides whether one file in -db-dir becomes a database. For this directory
 * only. File names are relative to the directory. */
#ifndef NODE_DIRECTORY_FOLDER_ATTACH_H
#define NODE_DIRECTORY_FOLDER_ATTACH_H

#include <stdatomic.h>

#include "node/directory/folder_news.h"
#include "node/directory/folder_peers.h"
#include "node/directory/folder_skipped.h"
#include "node/directory/other_files.h"
#include "node/directory/subdirs_upgrade.h"

#define FOLDER_PATH_BYTES (2 * (size_t)PATH_MAX)
#define FOLDER_WHY_BYTES 512

enum folder_source { BY_SCAN, BY_PROGRAM, BY_CLUSTER };

struct folder {
    struct node *node;
    char root[PATH_MAX]; /* This is -db-dir without symbolic links. */
    struct stat seen;    /* The node manages this directory. */
    /* The directory has been missing since this time; or 0. */
    uint64_t missing_us;
    /* While n->db_dir_closed is set, this is the reason. */
    char fault[TEXT_MAX];
    bool opening;         /* The first scan is running. */
    int events_fd, watch; /* These belong to inotify; or -errno. */
    uv_poll_t events;
    uv_timer_t scan_timer, tick_timer;
    struct folder_news news;
    struct list lookups;          /* folder_lookup.c owns these requests. */
    struct list reserve_requests; /* folder_reserve.c owns these. */
    unsigned closing;             /* handles and walks that have yet to end */
    struct folder_queue changed;  /* files to examine soon */
    bool overflowed;              /* Some changes are not in that queue. */
    struct folder_queue requests; /* locked files that programs asked for */
    struct folder_queue skipped;  /* files that are not replicated */
    struct folder_queue unhosted; /* folder_host.c owns these names. */
    bool released;                /* One of them may have a free path now. */
    struct other_files others;    /* The last walk found these. */
    char excluded[FOLDER_FILE_BYTES]; /* It is replicated despite a pattern. */
    bool needs_subdirs; /* A database belongs in an unmanaged subdirectory. */
    struct subdirs_upgrade upgrade;
    struct {
        char name[DB_NAME_MAX + 1];
        uint64_t since_us, last_us; /* when it was found locked */
        bool said;
        unsigned count; /* This counts the locked files in this scan. */
    } busy;
    struct {
        uv_work_t work;
        struct buf found; /* file names; the worker owns it while it runs */
        /* The worker also owns this field and the next. */
        struct other_files others;
        char excluded[FOLDER_FILE_BYTES];
        bool running;
        atomic_bool cancelled;
        uint64_t cpu_us, next_us;
    } walk;
};

void folder_path_of(const struct folder *f, const char *file,
                    char path[FOLDER_PATH_BYTES]);

/* Returns why a file of this name cannot be replicated, or NULL. */
const char *folder_name_refusal(const struct folder *f, const char *file);

/* A scan must not attach what rsync and similar tools are about to rename. */
bool folder_is_hidden(const char *file);

/* Returns true if the file is an upload that -files mirrors. */
bool folder_is_left_to_mirror(const struct folder *f, const char *file);

/* Returns the database at this path, or NULL. */
struct database *folder_database_of(const struct folder *f, const char *file);

/* Attaches the file, or records why not. `why` must be empty. Returns 0,
 * ERR_BUSY if a later scan tries again, ERR_FULL at a limit of the node, or
 * ERR_MISMATCH if the file is refused. */
int folder_consider(struct folder *f, const char *file,
                    enum folder_source source, char why[FOLDER_WHY_BYTES]);

/* As folder_consider(), for the cluster's database `name`. */
int folder_attach_known(struct folder *f, const char *file, const char *name);

/* Attaches the paths that member files name, before the first scan. Returns 0,
 * or -errno with a line in `why`. */
int folder_host_recorded(struct node *n, char *why, size_t size);
/* A first copy has no member file until it is complete. The follower hosts its
 * path again, so that the sidecars are used or removed. */
void folder_host_unfinished(struct folder *f, const char *sidecar);
bool folder_is_unhosted(const struct folder *f, const char *file);
/* Tries the names in f->unhosted again. */
void folder_host_waiting(struct folder *f, unsigned most);

#endif
