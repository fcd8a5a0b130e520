/* A follower's file and draft in memory. The product's applier merges the
 * commits into them. */
#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "node/follow/pages.h"
#include "tests/sim/followers.h"
#include "wire/entry.h"

static int read_page(void *content, uint32_t number, uint8_t *image)
{
    const struct memory_content *c = content;

    if (number > c->hashes.pages || c->hashes.hashes[number - 1] == 0) {
        return ERR_NOT_FOUND;
    }
    memcpy(image, c->state.images[number - 1], SIM_PAGE);
    return 0;
}

static int write_page(void *content, uint32_t number, const uint8_t *image)
{
    struct memory_content *c = content;

    if (number > c->hashes.pages) {
        return ERR_CORRUPT;
    }
    memcpy(c->state.images[number - 1], image, SIM_PAGE);
    return checksum_set(&c->hashes, number, page_hash(number, image, SIM_PAGE));
}

static int resize(struct memory_content *c, uint32_t pages)
{
    c->state.pages = pages;
    return checksum_resize(&c->hashes, pages);
}

static void fill(struct memory_content *c, const struct file_state *from)
{
    resize(c, 0);
    resize(c, from->pages);
    for (uint32_t n = 1; n <= from->pages; n++) {
        write_page(c, n, from->images[n - 1]);
    }
}

void memory_file_set(struct memory_file *f, const struct file_state *content)
{
    fill(&f->visible, content);
    f->has_draft = false;
}

void memory_file_close(struct memory_file *f)
{
    checksum_close(&f->visible.hashes);
    checksum_close(&f->draft.hashes);
}

void memory_file_read(const struct memory_file *f, uint32_t max,
                      struct follower_range *r)
{
    const struct memory_content *c = &f->visible;
    struct entry_txn part = {.db = {{1}}, .pages.page_size = SIM_PAGE};
    uint8_t images[SIM_PAGES_MAX][SIM_PAGE];
    uint32_t numbers[SIM_PAGES_MAX], *found = &part.pages.count;

    r->count = 0;
    for (uint32_t n = r->first; n <= c->hashes.pages && *found < max; n++) {
        if (get_le64(r->hashes + sizeof(uint64_t) * r->count++) !=
            c->hashes.hashes[n - 1]) {
            memcpy(images[*found], c->state.images[n - 1], SIM_PAGE);
            numbers[(*found)++] = n;
        }
    }
    r->rv = *found == 0 ? 0
                        : entry_encode_txn(ENTRY_PART, &part, numbers,
                                           images[0], &r->pages);
}

static const struct checksum *hashes(void *file)
{
    const struct memory_file *f = file;

    return f->has_draft ? &f->draft.hashes : &f->visible.hashes;
}

static bool is_paused(void *file)
{
    (void)file;
    return false;
}

static int draft(void *file, const struct follower_state *state)
{
    struct memory_file *f = file;

    if (!f->has_draft) {
        fill(&f->draft, &f->visible.state);
        f->has_draft = true;
    }
    return resize(&f->draft, state->pages);
}

static int write_draft(void *file, uint32_t number, const uint8_t *image)
{
    return write_page(&((struct memory_file *)file)->draft, number, image);
}

static int merge(void *file, const struct follower_message *commits,
                 const struct page_set *skipped)
{
    const struct batch_target target = {&((struct memory_file *)file)->draft,
                                        read_page, write_page};

    return follower_commits_merge(commits, &target, skipped);
}

/* It trusts the follower, so that the checks see a draft that is wrong. */
static int publish(void *file, const struct follower_state *state)
{
    struct memory_file *f = file;

    (void)state;
    memory_file_set(f, &f->draft.state);
    return 0;
}

static void abandon(void *file)
{
    ((struct memory_file *)file)->has_draft = false;
}

static int apply(void *file, const struct follower_message *commits)
{
    struct memory_file *f = file;
    struct page_set none = {0};
    int rv;

    page_set_resize(&none, SIM_PAGES_MAX);
    page_set_put(&none, 1, SIM_PAGES_MAX, false);
    draft(f, &(struct follower_state){.pages = SIM_PAGES_MAX});
    rv = merge(f, commits, &none);
    page_set_close(&none);
    resize(&f->draft, commits->state.pages);
    if (rv != 0 || f->draft.hashes.sum != commits->state.checksum) {
        abandon(f);
        return ERR_MISMATCH;
    }
    return publish(f, &commits->state);
}

const struct follower_storage memory_storage = {
    hashes, is_paused, apply, draft, write_draft, merge, publish, abandon};
