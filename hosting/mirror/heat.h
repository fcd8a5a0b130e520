/* Tells a log from other files that are closed again and again.
 *
 * A file is *hot* after four closes without a rename or a pause of a minute.
 * Its *cost* is the time for which commits have waited while it was being
 * stored. New bytes justify a wait in proportion to their number, and that part
 * does not count. The pieces of an upload therefore cost nothing, but a line in
 * a log does.
 *
 * A hot file becomes *exempt* at its first close after it has cost a second.
 * No commit waits for an exempt file. */
#ifndef HOSTING_MIRROR_HEAT_H
#define HOSTING_MIRROR_HEAT_H

#include "base/hash_table.h"
#include "base/list.h"

/* The limit for hot files, and separately for the others, so that new files
 * never evict a log. A full list evicts the file with the oldest close. */
#define HEAT_FILES_MAX 1024u

struct heat {
    struct hash_table by_path;
    struct heat_queue {
        struct list files; /* They are in the order of their last closes. */
        unsigned count;
    } cold, hot;
};

void heat_init(struct heat *t);
void heat_close(struct heat *t);

void heat_note_close(struct heat *t, const char *path, int64_t now_ms);

/* Call this when a file or a directory appears or vanishes at `path`. */
void heat_forget(struct heat *t, const char *path, bool is_directory);

/* Records that a commit has waited for the file, which has `size` bytes. */
void heat_charge(struct heat *t, const char *path, int64_t size,
                 int64_t wait_ms);

bool heat_is_hot(const struct heat *t, const char *path);
bool heat_is_exempt(const struct heat *t, const char *path);

/* Returns true if the mirror may lack a closed version of an exempt file. That
 * holds from the close until heat_note_stored() finds the file stored. */
bool heat_has_unstored(const struct heat *t);
typedef bool heat_is_stored_cb(void *arg, const char *path);
void heat_note_stored(struct heat *t, heat_is_stored_cb *is_stored, void *arg);

#endif
