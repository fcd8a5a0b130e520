/* A follower normally asks for the commits after its file's checksum, and
 * applies them. It sweeps if it has no file, or if the source cannot send them.
 *
 * No snapshot stays open on the source, so each range of a sweep can come from
 * a newer state. The sweep repeats these steps:
 *
 * 1. It sends the hashes of a range that begins at the next unchecked page, and
 *    writes the pages that differ into the draft. Their state is the new goal.
 * 2. It asks for the commits up to the goal, and applies them to the pages that
 *    it has checked before. If a commit is large, its pages become unchecked
 *    again. If the commits are missing, all pages do.
 * 3. The range now counts as checked.
 *
 * The sweep ends as soon as the draft has the goal's checksum. The result does
 * not depend on step 2, which only lets the sweep end under constant writes. If
 * all pages are checked and the checksum differs, the sweep checks them again.
 */
#include "follow/follower.h"

#include <sys/param.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/version.h"
#include "wire/entry.h"

void follower_init(struct follower *f, const struct follower_env *env)
{
    *f = (struct follower){.env = *env};
}

static uint64_t now_of(const struct follower *f)
{
    return f->env.now_us(f->env.data);
}

static const struct checksum *hashes_of(const struct follower *f)
{
    return f->env.storage->hashes(f->env.file);
}

static void end_sweep(struct follower *f)
{
    f->env.storage->abandon(f->env.file);
    page_set_close(&f->sweep.unchecked);
    f->sweep = (struct follower_sweep){0};
    f->is_sweeping = false;
}

void follower_reset(struct follower *f)
{
    end_sweep(f);
    f->link = FOLLOWER_OFFLINE;
    f->state = (struct follower_state){0};
    f->confirmed_us = 0;
}

void follower_want(struct follower *f, uint64_t moment_us)
{
    f->wanted_us = MAX(f->wanted_us, moment_us);
}

void follower_connected(struct follower *f)
{
    f->link = FOLLOWER_IDLE;
    follower_want(f, now_of(f));
}

void follower_disconnected(struct follower *f)
{
    f->link = FOLLOWER_OFFLINE;
}

/* ---- the sweep ----------------------------------------------------------- */

static void uncheck_all(struct follower_sweep *s)
{
    page_set_put(&s->unchecked, 1, s->unchecked.pages, true);
}

static void uncheck_commit(struct follower_sweep *s,
                           const struct follower_message *large)
{
    for (uint64_t n = 1; n <= s->unchecked.pages; n += FOLLOWER_BLOCK_PAGES) {
        if (follower_body_has_page(large, (uint32_t)n)) {
            page_set_put(&s->unchecked, (uint32_t)n, FOLLOWER_BLOCK_PAGES,
                         true);
        }
    }
    s->checksum = large->state.checksum;
}

static int set_goal(struct follower *f, const struct follower_state *goal)
{
    int rv = f->env.storage->draft(f->env.file, goal);

    if (rv == 0) {
        f->sweep.goal = *goal;
        page_set_resize(&f->sweep.unchecked, goal->pages);
    }
    return rv;
}

/* All pages of the file count as checked, except those of the commit. */
static int begin_with_commit(struct follower *f,
                             const struct follower_message *large)
{
    struct page_set *unchecked = &f->sweep.unchecked;
    int rv;

    f->is_sweeping = f->sweep.is_for_commit = true;
    page_set_resize(unchecked, hashes_of(f)->pages);
    page_set_put(unchecked, 1, unchecked->pages, false);
    rv = set_goal(f, &large->state);
    uncheck_commit(&f->sweep, large);
    return rv;
}

static int write_pages(struct follower *f, const struct follower_message *m)
{
    uint8_t image[PAGE_SIZE_MAX];
    struct entry_page_cursor cursor;
    struct entry e;
    uint32_t number;
    int rv = entry_decode(m->body, m->len, &e);

    if (rv != 0) {
        return rv;
    }
    entry_pages_begin(&e.txn.pages, &cursor);
    while (rv == 0 && cursor.left > 0) {
        rv = entry_pages_next_whole(&cursor, &number, image);
        rv = rv != 0 ? rv : f->env.storage->write(f->env.file, number, image);
    }
    return rv;
}

static void ask_pages(struct follower *f);

/* A range that ends early has filled its answer, so more pages probably differ.
 * The source can read the next range while the follower writes this one. */
static void ask_ahead(struct follower *f)
{
    struct follower_sweep *s = &f->sweep;

    if (s->checksum == s->goal.checksum && s->count < FOLLOWER_RANGE_PAGES &&
        (uint64_t)s->first + s->count <= s->goal.pages) {
        page_set_put(&s->unchecked, s->first, s->count, false);
        if (s->unchecked.count > 0) {
            ask_pages(f);
        }
    }
}

static int take_range(struct follower *f, const struct follower_message *m)
{
    struct follower_sweep *s = &f->sweep;
    int rv = set_goal(f, &m->state);

    s->first = m->first;
    s->count = m->count;
    if (s->unchecked.count == s->unchecked.pages) {
        s->checksum = m->state.checksum;
    }
    if (rv != 0 || m->len == 0) {
        return rv;
    }
    ask_ahead(f);
    return write_pages(f, m);
}

static int advance(struct follower *f, const struct follower_message *m)
{
    struct follower_sweep *s = &f->sweep;

    if (m->type == FOLLOWER_PAGES) {
        return take_range(f, m);
    }
    if (m->type == FOLLOWER_LARGE_COMMIT) {
        uncheck_commit(s, m);
    } else if (m->type == FOLLOWER_COMMITS &&
               m->state.page_size == s->goal.page_size) {
        s->checksum = m->state.checksum;
        return f->env.storage->merge(f->env.file, m, &s->unchecked);
    } else {
        uncheck_all(s);
        s->checksum = s->goal.checksum;
    }
    return 0;
}

static int sweep(struct follower *f, const struct follower_message *m)
{
    struct follower_sweep *s = &f->sweep;
    int rv = f->is_sweeping ? advance(f, m) : begin_with_commit(f, m);

    if (rv == 0 &&
        (f->link != FOLLOWER_IDLE || hashes_of(f)->sum != s->goal.checksum)) {
        if (s->checksum == s->goal.checksum) {
            page_set_put(&s->unchecked, s->first, s->count, false);
        }
        return 0;
    }
    rv = rv != 0 ? rv : f->env.storage->publish(f->env.file, &s->goal);
    if (rv == 0) {
        f->state = s->goal;
        f->sweeps++;
        follower_want(f, now_of(f));
    }
    end_sweep(f);
    return rv;
}

/* ---- answers ------------------------------------------------------------- */

/* The request arrived after it was sent, so the result errs towards the past.
 */
static void confirm(struct follower *f, int64_t after_request_us)
{
    uint64_t waited_us = now_of(f) - f->asked_us;

    if (after_request_us > -(int64_t)f->asked_us) {
        int64_t us = MIN(after_request_us, (int64_t)waited_us);

        f->confirmed_us = MAX(f->confirmed_us, f->asked_us + (uint64_t)us);
    }
}

static int apply(struct follower *f, const struct follower_message *m)
{
    int rv = f->env.storage->apply(f->env.file, m);

    if (rv == 0) {
        f->state = m->state;
        confirm(f, m->confirmed_us);
    }
    return rv;
}

static bool answers_request(const struct follower *f,
                            enum follower_message_type type)
{
    if (f->link != FOLLOWER_ASKING && f->link != FOLLOWER_HURRYING) {
        return false;
    }
    return f->asked == FOLLOWER_ASK_PAGES
               ? type == FOLLOWER_PAGES
               : type == FOLLOWER_COMMITS || type == FOLLOWER_LARGE_COMMIT ||
                     type == FOLLOWER_GAP;
}

int follower_receive(struct follower *f, const struct follower_message *m)
{
    bool replays = !f->is_sweeping || f->sweep.is_for_commit;
    int rv;

    if (m->type == FOLLOWER_ALIVE) {
        return 0;
    }
    if (!answers_request(f, m->type)) {
        return ERR_CONFLICT;
    }
    f->link = FOLLOWER_IDLE;
    if (!f->is_sweeping && m->type == FOLLOWER_GAP) {
        f->is_sweeping = true;
        return 0;
    }
    rv = f->is_sweeping || m->type == FOLLOWER_LARGE_COMMIT ? sweep(f, m)
                                                            : apply(f, m);
    /* A sweep skips a commit that does not fit the file or the disk. It begins
     * on the next connection: the source has sent no GAP, so its file may be
     * older than ours until it confirms again. */
    if (replays && (rv == ERR_MISMATCH || rv == ERR_FULL)) {
        f->is_sweeping = true;
    }
    return rv;
}

/* ---- requests ------------------------------------------------------------ */

static void ask(struct follower *f, struct follower_message *m)
{
    m->release = version_release();
    f->link = FOLLOWER_ASKING;
    f->asked = m->type;
    f->asked_us = now_of(f);
    f->env.send(f->env.data, m);
}

static void ask_commits(struct follower *f, uint64_t after, uint64_t until)
{
    ask(f, &(struct follower_message){.type = FOLLOWER_ASK_COMMITS,
                                      .after = after,
                                      .state.checksum = until});
}

static void ask_pages(struct follower *f)
{
    struct follower_sweep *s = &f->sweep;
    const struct checksum *have = hashes_of(f);
    uint8_t hashes[FOLLOWER_RANGE_PAGES * sizeof(uint64_t)];
    struct follower_message m = {.type = FOLLOWER_ASK_PAGES, .body = hashes};

    if (s->unchecked.count == 0) {
        uncheck_all(s);
    }
    m.first = page_set_next(&s->unchecked, s->first + s->count);
    m.first = MAX(m.first, 1);
    for (uint32_t n = m.first; n <= have->pages && m.len < sizeof hashes; n++) {
        put_le64(hashes + m.len, have->hashes[n - 1]);
        m.len += sizeof(uint64_t);
    }
    ask(f, &m);
}

static void ask_next(struct follower *f)
{
    const struct follower_sweep *s = &f->sweep;

    f->is_sweeping = f->is_sweeping || hashes_of(f)->pages == 0;
    if (!f->is_sweeping) {
        if (!f->env.storage->is_paused(f->env.file)) {
            ask_commits(f, hashes_of(f)->sum, 0);
        }
    } else if (s->checksum != s->goal.checksum) {
        ask_commits(f, s->checksum, s->goal.checksum);
    } else {
        ask_pages(f);
    }
}

void follower_step(struct follower *f)
{
    if (f->link == FOLLOWER_IDLE) {
        ask_next(f);
    }
    if (f->link == FOLLOWER_ASKING && !f->is_sweeping &&
        f->wanted_us > f->confirmed_us) {
        f->link = FOLLOWER_HURRYING;
        f->env.send(f->env.data,
                    &(struct follower_message){.type = FOLLOWER_HURRY});
    }
}
