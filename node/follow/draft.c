/* The drafts of a follower's file, and with them its struct follower_storage.
 *
 * Within one lineage, a draft is a *patch*: an open transaction in the file's
 * WAL. Readers see it as they would see the commits that it stands for.
 *
 * Otherwise it is an *image*, a second file that outlives the process. Its
 * schema is unrelated to the one that open connections have cached, so the
 * install replaces the file unless they are sure to notice the change. */
#include <limits.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "base/sidecar.h"
#include "node/follow/file.h"
#include "node/follow/pages.h"
#include "vfs/file/image/image.h"
#include "vfs/file/image/image_patch.h"

static const struct checksum *hashes(void *file)
{
    struct follower_file *f = file;

    if (f->draft.patch != NULL) {
        return image_patch_sum(f->draft.patch);
    }
    return f->draft.image != NULL ? image_writer_sum(f->draft.image)
                                  : &f->hashes;
}

static void abandon(void *file)
{
    struct follower_file *f = file;

    if (f->draft.patch != NULL) {
        image_patch_cancel(f->draft.patch);
    }
    if (f->draft.image != NULL) {
        image_writer_keep(f->draft.image);
    }
    memset(&f->draft, 0, sizeof f->draft);
}

static bool has_page_size(const struct follower_file *f, uint32_t page_size)
{
    return f->apply != NULL && apply_page_size(f->apply) == page_size;
}

static int draft(void *file, const struct follower_state *state)
{
    struct follower_file *f = file;
    int rv;

    if (state->lineage != f->draft.state.lineage ||
        state->page_size != f->draft.state.page_size) {
        abandon(f);
    }
    if (state->pages == f->draft.state.pages) {
        return 0;
    }
    f->draft.state = *state;
    if (f->draft.patch != NULL) {
        return image_patch_resize(f->draft.patch, state->pages);
    }
    if (f->draft.image != NULL) {
        return image_writer_resize(f->draft.image, state->pages);
    }
    if (has_page_size(f, state->page_size) &&
        state->lineage == f->marker.claim.lineage) {
        return image_patch_open(f->apply, &f->hashes, state->pages,
                                &f->draft.patch);
    }
    rv = image_writer_resume(f->path, state->page_size, state->pages, NULL,
                             f->apply, &f->draft.image);
    if (rv == 0) {
        follower_file_end_wait(f);
    }
    return rv;
}

static int read_page(void *file, uint32_t number, uint8_t *image)
{
    struct follower_file *f = file;

    return f->draft.patch != NULL
               ? image_patch_read(f->draft.patch, number, image)
               : image_writer_read(f->draft.image, number, image);
}

static int write_page(void *file, uint32_t number, const uint8_t *image)
{
    struct follower_file *f = file;

    return f->draft.patch != NULL
               ? image_patch_page(f->draft.patch, number, image)
               : image_writer_page(f->draft.image, number, image);
}

static int merge(void *file, const struct follower_message *commits,
                 const struct page_set *skipped)
{
    const struct batch_target target = {file, read_page, write_page};

    return follower_commits_merge(commits, &target, skipped);
}

static int publish_patch(struct follower_file *f, uint64_t checksum)
{
    struct checksum committed;
    int rv = image_patch_commit(f->draft.patch, checksum, &committed);

    if (rv == 0) {
        f->draft.patch = NULL;
        checksum_close(&f->hashes);
        f->hashes = committed;
        image_forget(f->path);
    }
    return rv;
}

/* If the image does not go into the old file, `old` names that file. */
static int install(struct follower_file *f, const struct follower_state *state,
                   char old[PATH_MAX])
{
    int rv = 0;

    if (has_page_size(f, state->page_size)) {
        image_writer_may_discard(f->draft.image, f->hashes.sum);
        rv = image_writer_install_over(f->draft.image, state->checksum,
                                       f->apply, old);
    } else {
        if (f->apply != NULL) {
            follower_file_detach(f);
            rv = image_vacate(f->path, old);
        }
        rv = rv != 0 ? rv
                     : image_writer_install(f->draft.image, state->checksum,
                                            IMAGE_NEW, NULL);
    }
    if (rv == 0) {
        f->draft.image = NULL;
    }
    return rv;
}

static void remove_replaced(const struct follower_file *f, const char *old)
{
    char wal[PATH_MAX];

    unlink(sidecar_path(wal, sizeof wal, old, SIDECAR_WAL));
    unlink(old);
    log_warn("follower_replaced",
             "path=%s why=\"the name has another database now, so open "
             "connections fail until they reconnect\"",
             f->path);
}

/* The marker first claims any file at the path, because a kill during the
 * install can leave the old file or the new one. */
static int publish_image(struct follower_file *f,
                         const struct follower_state *state)
{
    const struct follower_claim before = f->marker.claim;
    struct follower_claim claim = {.exists = true};
    char old[PATH_MAX] = "";
    int rv = follower_marker_write(&f->marker, &claim);

    rv = rv != 0 ? rv : install(f, state, old);
    if (rv != 0) {
        if (!image_writer_is_placed(f->draft.image)) {
            (void)follower_marker_write(&f->marker, &before);
        }
        return rv;
    }
    follower_file_detach(f);
    if (old[0] != '\0') {
        remove_replaced(f, old);
    }
    claim.lineage = state->lineage;
    rv = follower_marker_write(&f->marker, &claim);
    rv = rv != 0 ? rv : follower_file_attach(f);
    return rv == 0 && f->hashes.sum != state->checksum ? ERR_FOREIGN : rv;
}

static int publish(void *file, const struct follower_state *state)
{
    struct follower_file *f = file;

    return f->draft.patch != NULL ? publish_patch(f, state->checksum)
                                  : publish_image(f, state);
}

const struct follower_storage follower_file_storage = {
    .hashes = hashes,
    .is_paused = follower_file_is_paused,
    .apply = follower_file_apply,
    .draft = draft,
    .write = write_page,
    .merge = merge,
    .publish = publish,
    .abandon = abandon};
