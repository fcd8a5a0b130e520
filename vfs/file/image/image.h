/* Images: a whole database as it travels to a node that does not have it.
 *
 * The receiving side, for a new file. Pages go to a temporary file beside the
 * database (`P.marmot-image`), are verified, and only then take the database's
 * place. What is received outlives the writer: the next one goes on from it. */
#ifndef VFS_IMAGE_H
#define VFS_IMAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "vfs/file/checksum.h"
#include "wire/file_access.h"

struct apply;

struct image_writer;

/* Start an image for the database at `path`: `pages` pages of `page_size`
 * bytes. ERR_FULL when the file system has no room for it. */
int image_writer_open(const char *path, uint32_t page_size, uint32_t pages,
                      struct image_writer **out);

/* The same, but if there is no file at `path` yet, the new one gets the
 * permissions in `restricted`, which may be NULL. */
int image_writer_create(const char *path, uint32_t page_size, uint32_t pages,
                        const struct file_access *restricted,
                        struct image_writer **out);

/* The same, but go on from what an earlier writer left, or, when there is
 * nothing, from a copy of the database that `old` has open (NULL: none). Reads
 * and hashes all of that. A copy with other pages is as good: the hashes tell
 * what must still come.
 *
 * If there is no database at `path`, readers wait until the writer is freed. */
int image_writer_resume(const char *path, uint32_t page_size, uint32_t pages,
                        const struct file_access *restricted, struct apply *old,
                        struct image_writer **out);

/* Makes readers of a path without a database wait before an image can begin.
 * The result has one use: image_writer_end_wait() frees it. If `heir` is not
 * NULL, the readers continue to wait for that writer. */
int image_writer_await(const char *path, struct image_writer **out);
void image_writer_end_wait(struct image_writer *w, struct image_writer *heir);

/* Such an image arrives at once. A node may fetch thousands of them, and a new
 * placeholder for each would only make that slower. */
#define IMAGE_INSTANT_BYTES (64u << 10)

/* Makes readers of a missing or empty file wait, until a writer has installed
 * an image or the reservation ends. Pass NULL if the database's permissions are
 * not known yet. No writer may be working on the path. A failure is ignored. */
void image_reserve(const char *path, const struct file_access *access);
/* Keeps even the owner from using a reserved path after the node is killed. */
void image_bar(const char *path);
bool image_is_reserved(const char *path);
void image_end_reservation(const char *path);

/* From now on it is an image of `pages` pages. */
int image_writer_resize(struct image_writer *w, uint32_t pages);

int image_writer_page(struct image_writer *w, uint32_t number,
                      const uint8_t *image);

/* Reads a page that is there. Returns ERR_NOT_FOUND for any other. */
int image_writer_read(struct image_writer *w, uint32_t number, uint8_t *image);

/* The pages that are there, by their hashes; 0: not yet. The table does not
 * move while pages are written, and no other entry changes. */
const struct checksum *image_writer_sum(const struct image_writer *w);
uint32_t image_writer_page_size(const struct image_writer *w);

/* What becomes of a database that an image finds at its path. */
enum image_over {
    IMAGE_KEEP, /* The database is saved under another name. */
    IMAGE_NEW   /* The path must be vacant, or the result is -EEXIST. */
};

/* Lets an install in place skip the saved copy if the database that it finds
 * has this checksum. */
void image_writer_may_discard(struct image_writer *w, uint64_t checksum);
/* An install at a path without a database then writes this hash file too. */
void image_writer_save_hashes(struct image_writer *w, const char *hash_file);

/* Verify against `checksum` (ERR_MISMATCH), sync, and put the image in place:
 *  - no file at `path`: linked there, whole, with owner and mode of the folder;
 *    what an earlier database left (-wal, -shm, -journal) is deleted first;
 *  - an empty one: written there in place, page 1 last, EXCLUSIVE locked;
 *  - a database: as `over` says; aside is `path.before-marmot-<time>`, the name
 *    written to `aside`, PATH_MAX bytes, when not NULL. Then it is replaced:
 * one WAL transaction in place when the page size is the same and it is in WAL
 * mode, otherwise renamed under EXCLUSIVE. ERR_BUSY when a lock is not to be
 * had, ERR_FULL when there is no room for the copy; the database is then
 * untouched. The database must not be open by apply_open in this process.
 * ERR_CORRUPT when the image is no WAL-mode database or something that is no
 * database lies at `path`. Frees `w` on success. A failure can come after the
 * old file was saved, so `aside` is always set; "" means that none was. */
int image_writer_install(struct image_writer *w, uint64_t checksum,
                         enum image_over over, char *aside);
/* The same for a database that `a` has open and that has the image's page size.
 * It stays open, so its locks keep other writers out all the time. */
int image_writer_install_over(struct image_writer *w, uint64_t checksum,
                              struct apply *a, char *aside);
/* Returns true if a failed install has replaced the database nevertheless: only
 * the last sync has failed. */
bool image_writer_is_placed(const struct image_writer *w);
/* Logs that the file at the path of the database `name` was saved as `aside`,
 * unless `aside` is empty. */
void image_report_saved(const char *name, const char *aside);
/* Remove the temporary file and free. */
void image_writer_cancel(struct image_writer *w);
/* Free, and leave what was received for image_writer_resume. */
void image_writer_keep(struct image_writer *w);

/* Keep a copy of the database that `a` has open, as it is now, as
 * `path.before-marmot-<time>`, the name written to `aside` (PATH_MAX bytes).
 * Call while nothing is being written. ERR_FULL when there is no room. */
int image_keep_aside(const char *path, struct apply *a, char *aside);
/* Renames the database at `path` with its -wal to such a name, whichever
 * programs have it open. */
int image_vacate(const char *path, char *aside);
/* Does the same, but names the saved file as that of a dropped database. */
int image_vacate_dropped(const char *path, char *aside);
/* Write it to `path`, where nothing is, as one whole file. */
int image_copy(struct apply *a, const char *path);

/* Remove what a writer left: the database at `path` needs no image. */
void image_forget(const char *path);

/* Removes the empty file that a killed fetch has left at `path`, unless it is
 * open. The image stays. */
void image_remove_placeholder(const char *path);
/* Returns true if an interrupted install has left its temporary name as a hard
 * link to `file`, which is at `path`. */
struct stat;
bool image_is_linked(const char *path, const struct stat *file);

/* Do the databases at `path` and `other` hold the same schema and rows, though
 * not the same bytes? 0 yes; ERR_MISMATCH no, and `difference` (size bytes)
 * names the first difference in words: "table t: 3 rows here, 5 there". */
int image_same_content(const char *path, const char *other, char *difference,
                       uint32_t size);

#endif
