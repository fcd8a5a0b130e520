/* A follower's database file, with its draft (follow/follower.h).
 *
 * The file is *attached* while the follower has it open. Plain SQLite can then
 * read it, but cannot write it. */
#ifndef NODE_FOLLOW_FILE_H
#define NODE_FOLLOW_FILE_H

#include "follow/follower.h"
#include "node/follow/marker.h"

struct follower_file {
    const char *path;
    struct follower_marker marker;
    struct apply *apply;    /* It is NULL unless the file is attached. */
    struct checksum hashes; /* Those of the attached file. */
    /* It makes readers wait while there is neither a file nor a draft. */
    struct image_writer *waiting;
    struct {
        /* At most one of these two is open. */
        struct image_patch *patch;
        struct image_writer *image;
        struct follower_state state;
    } draft;
    struct {
        uint32_t checkpoint_frames; /* Its length at the last checkpoint. */
        uint32_t tick_frames;       /* Its length at the last tick. */
        uint32_t pause_frames;      /* A pause at this length has failed. */
        uint64_t pause_until_us;    /* It is 0 unless commits are paused. */
        uint64_t txid;              /* The last COMMITS ended with it. */
        bool must_truncate;         /* See node/copy/truncation.h. */
    } wal;
};

/* Its functions take a struct follower_file. */
extern const struct follower_storage follower_file_storage;

/* Keeps `path`, and touches no file. */
void follower_file_init(struct follower_file *f, const char *path);
/* Stops cleanly. There must be no draft. */
void follower_file_close(struct follower_file *f);

/* Call this first, and then every second. It attaches the file if there is one,
 * and checkpoints it. Returns 0 if the storage may be used, and ERR_CLOSED if
 * the attached file has been deleted or replaced. Any other error is one for
 * follower_file_explain(). After an error, call follower_file_detach(). */
int follower_file_tick(struct follower_file *f);
/* Does nothing unless the file is attached. There must be no draft. */
void follower_file_detach(struct follower_file *f);

/* Describes an error of the file or of its storage, with the remedy. */
void follower_file_explain(const struct follower_file *f, int rv, char *why,
                           size_t size);

/* ---- between file.c and draft.c ---- */

/* Attaches the file if there is one. Returns 0 or an error. */
int follower_file_attach(struct follower_file *f);
/* Leaves the waiting readers to the draft, if there is one. */
void follower_file_end_wait(struct follower_file *f);
int follower_file_apply(void *file, const struct follower_message *commits);
bool follower_file_is_paused(void *file);

#endif
