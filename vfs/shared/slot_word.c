#include "vfs/shared/slot_word.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/allocate.h"
#include "base/clock.h"
#include "base/sidecar.h"

#define PAGE_BYTES 4096
/* Bytes of the file that are locked, far behind its end. */
#define LOCK_BASE 4096

/* The word: session, state, whether the node wants it, and the deadline of a
 * reservation in milliseconds, of which only the low bits fit. */
#define STATE_SHIFT 32
#define WANTED (1ull << 40)
#define DEADLINE_SHIFT 41
#define DEADLINE_MASK ((1ull << (64 - DEADLINE_SHIFT)) - 1)

static uint64_t make(enum slot_state state, uint32_t s)
{
    return (uint64_t)state << STATE_SHIFT | s;
}

static uint64_t make_reserved(uint32_t s, uint64_t until_us)
{
    return make(SLOT_RESERVED, s) | (until_us / 1000) << DEADLINE_SHIFT;
}

static enum slot_state state_in(uint64_t word)
{
    return (enum slot_state)(uint8_t)(word >> STATE_SHIFT);
}

/* Returns true if `s` owns the slot or has reserved it. */
static bool is_held_by(uint64_t word, uint32_t s)
{
    return (uint32_t)word == s &&
           (state_in(word) == SLOT_OWNED || state_in(word) == SLOT_RESERVED);
}

static uint64_t load(const struct slot_page *page)
{
    return __atomic_load_n(&page->word, __ATOMIC_SEQ_CST);
}

static bool swap(struct slot_page *page, uint64_t *old, uint64_t new)
{
    return __atomic_compare_exchange_n(&page->word, old, new, false,
                                       __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST);
}

/* ---- the file ------------------------------------------------------------ */

static int map(int fd, struct slot_page **out)
{
    struct stat st;
    void *at;

    if (fstat(fd, &st) != 0) {
        return -errno;
    }
    /* Mapped memory beyond the end of a file kills who touches it. */
    if (st.st_size < PAGE_BYTES) {
        return -EINVAL;
    }
    at = mmap(NULL, PAGE_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (at == MAP_FAILED) {
        return -errno;
    }
    /* A child must not take part. */
    madvise(at, PAGE_BYTES, MADV_DONTFORK);
    *out = at;
    return 0;
}

/* Never in the place of stdin, stdout or stderr. */
static int open_high(const char *path, int flags)
{
    int fd = open(path, flags, 0600);
    int high, err;

    if (fd < 0 || fd > STDERR_FILENO) {
        return fd < 0 ? -errno : fd;
    }
    high = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    err = errno;
    close(fd);
    return high < 0 ? -err : high;
}

int slot_page_open(const char *path, bool create, struct slot_page **out)
{
    int flags = O_RDWR | O_CLOEXEC | O_NOFOLLOW | (create ? O_CREAT : 0);
    int fd = open_high(path, flags);
    int rv = 0;

    if (fd < 0) {
        return fd;
    }
    if (create) {
        rv = file_allocate(fd, 0, PAGE_BYTES);
    }
    if (rv == 0) {
        rv = map(fd, out);
    }
    if (rv != 0) {
        close(fd);
        return rv;
    }
    return fd;
}

void slot_page_close(int fd, struct slot_page *page)
{
    if (fd >= 0) {
        munmap(page, PAGE_BYTES);
        close(fd);
    }
}

void slot_set_role(struct slot_page *page, enum slot_role role)
{
    page->replica_start = role != SLOT_ROLE_WRITER ? page->start : 0;
    page->lasting_replica_start =
        role == SLOT_ROLE_LASTING_REPLICA ? page->start : 0;
}

enum slot_role slot_read_role(const char *database)
{
    char path[PATH_MAX + 32];
    struct slot_page page;
    int fd = open(sidecar_path(path, sizeof path, database, SIDECAR_SLOT),
                  O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    bool is_read = fd >= 0 && read(fd, &page, sizeof page) == sizeof page;

    if (fd >= 0) {
        close(fd);
    }
    if (!is_read || page.start == 0 || page.replica_start != page.start) {
        return SLOT_ROLE_WRITER;
    }
    return page.lasting_replica_start == page.start ? SLOT_ROLE_LASTING_REPLICA
                                                    : SLOT_ROLE_REPLICA;
}

bool slot_demands_read_only(const char *database)
{
    char wal[PATH_MAX + 8];
    struct stat st;

    sidecar_path(wal, sizeof wal, database, SIDECAR_WAL);
    return slot_read_role(database) == SLOT_ROLE_LASTING_REPLICA &&
           stat(database, &st) == 0 &&
           (st.st_size > 0 || (stat(wal, &st) == 0 && st.st_size > 0));
}

/* ---- session ------------------------------------------------------------- */

static struct flock byte_of(uint32_t s)
{
    return (struct flock){.l_type = F_WRLCK,
                          .l_whence = SEEK_SET,
                          .l_start = LOCK_BASE + (off_t)s,
                          .l_len = 1};
}

int slot_session_begin(int fd, uint32_t s)
{
    struct flock lock = byte_of(s);

    return fcntl(fd, F_OFD_SETLK, &lock) == 0 ? 0 : -errno;
}

/* `held` is the new word, which names the session. */
static bool retake(struct slot_page *page, uint64_t held, uint64_t now_us,
                   struct position *base)
{
    uint64_t old = load(page);
    uint32_t s = (uint32_t)held;
    bool offered = old == make(SLOT_OFFERED, s);

    if ((!offered && old != make(SLOT_KEPT, s)) ||
        now_us >= __atomic_load_n(&page->keep_until_us, __ATOMIC_SEQ_CST) ||
        !swap(page, &old, held | (offered ? WANTED : 0))) {
        return false;
    }
    if (offered) {
        *base = page->offered; /* it stays while the slot is ours */
    }
    return true;
}

bool slot_retake(struct slot_page *page, uint32_t s, uint64_t now_us,
                 struct position *base)
{
    return retake(page, make(SLOT_OWNED, s), now_us, base);
}

bool slot_lease_expired(const struct slot_page *page, uint64_t boot_us)
{
    uint64_t start = __atomic_load_n(&page->lease_start, __ATOMIC_SEQ_CST);

    return start != 0 && slot_confirms(page, start) &&
           boot_us >= __atomic_load_n(&page->lease_until_us, __ATOMIC_SEQ_CST);
}

bool slot_is_kept(const struct slot_page *page, uint32_t s)
{
    uint64_t word = load(page);

    return word == make(SLOT_KEPT, s) || word == make(SLOT_OFFERED, s);
}

enum slot_state slot_state_of_others(const struct slot_page *page, uint32_t s)
{
    uint64_t word = load(page) & ~WANTED;
    uint32_t sleeper =
        (uint32_t)__atomic_load_n(&page->sleeper, __ATOMIC_SEQ_CST);

    if (word == make(SLOT_OWNED, sleeper)) {
        word = make(SLOT_OFFERED, sleeper);
    }
    return (uint32_t)word == s ? SLOT_FREE : state_in(word);
}

void slot_set_sleeper(struct slot_page *page, uint32_t s, bool asleep)
{
    uint64_t old = s;

    if (asleep) {
        __atomic_store_n(&page->sleeper, s, __ATOMIC_SEQ_CST);
    } else {
        (void)__atomic_compare_exchange_n(&page->sleeper, &old, 0, false,
                                          __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST);
    }
}

bool slot_is_anothers(const struct slot_page *page, uint32_t s)
{
    enum slot_state state = slot_state_of_others(page, s);

    return state != SLOT_FREE && state != SLOT_KEPT;
}

static bool is_before(const uint64_t *until_us, uint64_t offset_us)
{
    uint64_t until = __atomic_load_n(until_us, __ATOMIC_SEQ_CST);

    return until != 0 && clock_us() + offset_us < until;
}

bool slot_rests(const struct slot_page *page, uint64_t offset_us)
{
    return is_before(&page->rest_until_us, offset_us);
}

bool slot_is_new(const struct slot_page *page, uint64_t offset_us)
{
    return is_before(&page->new_until_us, offset_us);
}

bool slot_is_delayed(const struct slot_page *page, uint64_t offset_us)
{
    return is_before(&page->delayed_until_us, offset_us);
}

bool slot_is_held(const struct slot_page *page, uint64_t offset_us)
{
    return is_before(&page->held_until_us, offset_us);
}

bool slot_has_remote_writer(const struct slot_page *page, uint64_t since_us,
                            uint64_t offset_us)
{
    uint64_t heard = __atomic_load_n(&page->remote_write_us, __ATOMIC_SEQ_CST);

    return heard > since_us + offset_us;
}

void slot_record(struct slot_page *page, uint64_t txid,
                 const struct wal_state *state)
{
    page->record.state = *state;
    __atomic_store_n(&page->record.txid, txid, __ATOMIC_SEQ_CST);
}

bool slot_leave(struct slot_page *page, uint32_t s, bool keep)
{
    uint64_t old = load(page);
    bool tell;

    do {
        if ((old & ~WANTED) != make(SLOT_OWNED, s)) {
            return false;
        }
        tell = !keep || (old & WANTED) != 0;
    } while (!swap(page, &old, tell ? 0 : make(SLOT_KEPT, s)));
    return tell;
}

bool slot_confirms(const struct slot_page *page, uint64_t start)
{
    return __atomic_load_n(&page->start, __ATOMIC_SEQ_CST) == start;
}

/* ---- node ---------------------------------------------------------------- */

bool slot_session_lives(int fd, uint32_t s)
{
    struct flock lock = byte_of(s);

    /* If the check fails, the session may still be writing. */
    return fd >= 0 &&
           (fcntl(fd, F_OFD_GETLK, &lock) != 0 || lock.l_type != F_UNLCK);
}

void slot_grant(struct slot_page *page, uint32_t s)
{
    __atomic_store_n(&page->word, make(SLOT_OWNED, s), __ATOMIC_SEQ_CST);
}

void slot_offer(struct slot_page *page, uint32_t s, const struct position *base)
{
    page->offered = *base;
    __atomic_store_n(&page->word, make(SLOT_OFFERED, s), __ATOMIC_SEQ_CST);
}

void slot_allow(struct slot_page *page, uint64_t until_us)
{
    __atomic_store_n(&page->keep_until_us, until_us, __ATOMIC_SEQ_CST);
}

void slot_set_lease(struct slot_page *page, uint64_t until_boot_us)
{
    uint64_t start = __atomic_load_n(&page->start, __ATOMIC_SEQ_CST);

    __atomic_store_n(&page->lease_until_us, until_boot_us, __ATOMIC_SEQ_CST);
    __atomic_store_n(&page->lease_start, start, __ATOMIC_SEQ_CST);
}

void slot_rest(struct slot_page *page, uint64_t until_us)
{
    __atomic_store_n(&page->rest_until_us, until_us, __ATOMIC_SEQ_CST);
}

void slot_be_new(struct slot_page *page, uint64_t until_us)
{
    __atomic_store_n(&page->new_until_us, until_us, __ATOMIC_SEQ_CST);
}

void slot_set_delayed(struct slot_page *page, uint64_t until_us)
{
    __atomic_store_n(&page->delayed_until_us, until_us, __ATOMIC_SEQ_CST);
}

void slot_set_held(struct slot_page *page, uint64_t until_us)
{
    __atomic_store_n(&page->held_until_us, until_us, __ATOMIC_SEQ_CST);
}

void slot_set_remote_write(struct slot_page *page, uint64_t now_us)
{
    __atomic_store_n(&page->remote_write_us, now_us, __ATOMIC_SEQ_CST);
}

void slot_clear(struct slot_page *page)
{
    __atomic_store_n(&page->word, 0, __ATOMIC_SEQ_CST);
}

void slot_reset(struct slot_page *page, uint64_t start)
{
    __atomic_store_n(&page->start, start, __ATOMIC_SEQ_CST);
    __atomic_store_n(&page->record.txid, 0, __ATOMIC_SEQ_CST);
    slot_rest(page, 0);
    slot_be_new(page, 0);
    slot_set_delayed(page, 0);
    slot_set_held(page, 0);
    slot_set_remote_write(page, 0);
    slot_set_remote_reserved(page, 0);
    slot_set_fresh(page, 0);
    slot_set_paused(page, 0);
    __atomic_store_n(&page->checkpoint_start, start, __ATOMIC_SEQ_CST);
    __atomic_store_n(&page->backfill_start, start, __ATOMIC_SEQ_CST);
    __atomic_store_n(&page->method_start, start, __ATOMIC_SEQ_CST);
    __atomic_store_n(&page->release_start, start, __ATOMIC_SEQ_CST);
    __atomic_store_n(&page->extend_start, start, __ATOMIC_SEQ_CST);
    __atomic_store_n(&page->reserve_start, start, __ATOMIC_SEQ_CST);
    __atomic_store_n(&page->turn, 0, __ATOMIC_SEQ_CST);
    __atomic_store_n(&page->turn_start, start, __ATOMIC_SEQ_CST);
    __atomic_store_n(&page->fresh_start, start, __ATOMIC_SEQ_CST);
    slot_set_chain(page, false);
    slot_clear(page);
}

enum slot_state slot_state_of(const struct slot_page *page, uint32_t s)
{
    uint64_t word = load(page);

    if (is_held_by(word, s)) {
        return SLOT_OWNED;
    }
    return word == make(SLOT_KEPT, s)      ? SLOT_KEPT
           : word == make(SLOT_OFFERED, s) ? SLOT_OFFERED
                                           : SLOT_FREE;
}

enum slot_claim slot_take_back(struct slot_page *page, uint32_t s)
{
    uint64_t old = load(page);

    for (;;) {
        if (old == make(SLOT_KEPT, s) || old == make(SLOT_OFFERED, s)) {
            if (swap(page, &old, 0)) {
                return SLOT_TAKEN;
            }
        } else if (!is_held_by(old, s)) {
            return SLOT_LEFT;
        } else if ((old & WANTED) != 0 || swap(page, &old, old | WANTED)) {
            return SLOT_HELD;
        }
    }
}

bool slot_recorded(const struct slot_page *page, uint64_t txid,
                   struct wal_state *state)
{
    if (__atomic_load_n(&page->record.txid, __ATOMIC_SEQ_CST) != txid) {
        return false;
    }
    *state = page->record.state;
    return true;
}

/* ---- reservations -------------------------------------------------------- */

void slot_allow_reservations(struct slot_page *page, bool allowed)
{
    uint64_t start = __atomic_load_n(&page->start, __ATOMIC_SEQ_CST);

    if (slot_takes_reservations(page, start) != allowed) {
        __atomic_store_n(&page->reserve_start, allowed ? start : 0,
                         __ATOMIC_SEQ_CST);
    }
}

bool slot_takes_reservations(const struct slot_page *page, uint64_t start)
{
    return __atomic_load_n(&page->reserve_start, __ATOMIC_SEQ_CST) == start;
}

void slot_grant_reserved(struct slot_page *page, uint32_t s, uint64_t now_us)
{
    __atomic_store_n(&page->word,
                     make_reserved(s, now_us + SLOT_RESERVATION_US),
                     __ATOMIC_SEQ_CST);
}

bool slot_retake_reserved(struct slot_page *page, uint32_t s, uint64_t now_us,
                          struct position *base)
{
    return retake(page, make_reserved(s, now_us + SLOT_RESERVATION_US), now_us,
                  base);
}

static bool is_reserved_by(uint64_t word, uint32_t s)
{
    return (uint32_t)word == s && state_in(word) == SLOT_RESERVED;
}

bool slot_upgrade(struct slot_page *page, uint32_t s)
{
    uint64_t old = load(page);

    while (is_reserved_by(old, s)) {
        if (swap(page, &old, make(SLOT_OWNED, s) | (old & WANTED))) {
            return true;
        }
    }
    return false;
}

/* The deadline wraps around, so one that has passed seems to be far ahead. A
 * valid one can seem slightly too far ahead, if `now_us` is not quite current.
 */
static uint64_t time_left_us(uint64_t word, uint64_t now_us)
{
    uint64_t us =
        (((word >> DEADLINE_SHIFT) - now_us / 1000) & DEADLINE_MASK) * 1000;

    return state_in(word) == SLOT_RESERVED &&
                   us <= 2 * (uint64_t)SLOT_RESERVATION_US
               ? us
               : 0;
}

void slot_shorten_reservation(struct slot_page *page, uint32_t s,
                              uint64_t now_us, uint64_t left_us)
{
    uint64_t old = load(page), shorter = make_reserved(s, now_us + left_us);

    while (is_reserved_by(old, s) && time_left_us(old, now_us) > left_us &&
           !swap(page, &old, shorter | (old & WANTED))) {
    }
}

uint64_t slot_reservation_left_us(const struct slot_page *page, uint64_t now_us)
{
    return time_left_us(load(page), now_us);
}

void slot_expire_reservation(struct slot_page *page, uint64_t now_us)
{
    uint64_t old = load(page);

    if (state_in(old) == SLOT_RESERVED && time_left_us(old, now_us) == 0) {
        (void)swap(page, &old, make(SLOT_KEPT, (uint32_t)old));
    }
}

void slot_set_remote_reserved(struct slot_page *page, uint64_t until_us)
{
    __atomic_store_n(&page->remote_reserved_until_us, until_us,
                     __ATOMIC_SEQ_CST);
}

bool slot_is_reserved_remotely(const struct slot_page *page, uint64_t offset_us)
{
    return is_before(&page->remote_reserved_until_us, offset_us);
}

/* ---- clocks -------------------------------------------------------------- */

struct slot_clocks slot_clocks_now(void)
{
    return (struct slot_clocks){.us = clock_us(), .boot_us = clock_boot_us()};
}

void slot_set_clocks(struct slot_page *page)
{
    uint64_t start = __atomic_load_n(&page->start, __ATOMIC_SEQ_CST);

    __atomic_store_n(&page->clocks.us, clock_us(), __ATOMIC_SEQ_CST);
    __atomic_store_n(&page->clocks.boot_us, clock_boot_us(), __ATOMIC_SEQ_CST);
    __atomic_store_n(&page->clocks_start, start, __ATOMIC_SEQ_CST);
}

bool slot_get_clocks(const struct slot_page *page, uint64_t start,
                     struct slot_clocks *out)
{
    if (!slot_confirms(page, start)) {
        return false;
    }
    out->us = __atomic_load_n(&page->clocks.us, __ATOMIC_SEQ_CST);
    out->boot_us = __atomic_load_n(&page->clocks.boot_us, __ATOMIC_SEQ_CST);
    return true;
}

/* ---- reads with a bounded age -------------------------------------------- */

uint64_t slot_fresh_us(const struct slot_page *page, uint64_t start)
{
    return slot_confirms(page, start)
               ? __atomic_load_n(&page->fresh_us, __ATOMIC_SEQ_CST)
               : 0;
}

void slot_set_fresh(struct slot_page *page, uint64_t boot_us)
{
    __atomic_store_n(&page->fresh_us, boot_us, __ATOMIC_SEQ_CST);
}

void slot_want_age(struct slot_page *page, uint64_t age_us)
{
    uint64_t old = __atomic_load_n(&page->wanted_age_us, __ATOMIC_SEQ_CST);

    while (age_us != 0 && (old == 0 || age_us < old) &&
           !__atomic_compare_exchange_n(&page->wanted_age_us, &old, age_us,
                                        false, __ATOMIC_SEQ_CST,
                                        __ATOMIC_SEQ_CST)) {
    }
}

uint64_t slot_take_wanted_age(struct slot_page *page)
{
    return __atomic_load_n(&page->wanted_age_us, __ATOMIC_RELAXED) == 0
               ? 0
               : __atomic_exchange_n(&page->wanted_age_us, 0, __ATOMIC_SEQ_CST);
}

bool slot_take_too_large(struct slot_page *page)
{
    return __atomic_load_n(&page->too_large, __ATOMIC_RELAXED) != 0 &&
           __atomic_exchange_n(&page->too_large, 0, __ATOMIC_SEQ_CST) != 0;
}

/* ---- checkpoints --------------------------------------------------------- */

bool slot_takes_backfill(const struct slot_page *page, uint64_t start)
{
    return __atomic_load_n(&page->backfill_start, __ATOMIC_SEQ_CST) == start;
}

bool slot_takes_extend(const struct slot_page *page, uint64_t start)
{
    return __atomic_load_n(&page->extend_start, __ATOMIC_SEQ_CST) == start;
}

bool slot_has_old_node(const struct slot_page *page, uint64_t start)
{
    return slot_confirms(page, start) &&
           __atomic_load_n(&page->release_start, __ATOMIC_SEQ_CST) != start &&
           slot_confirms(page, start); /* The node may have restarted. */
}

bool slot_is_paused(const struct slot_page *page, uint64_t offset_us)
{
    return is_before(&page->paused_until_us, offset_us);
}

void slot_set_paused(struct slot_page *page, uint64_t until_us)
{
    __atomic_store_n(&page->paused_until_us, until_us, __ATOMIC_SEQ_CST);
}

/* ---- chains -------------------------------------------------------------- */

bool slot_chains(const struct slot_page *page, uint64_t start)
{
    return start != 0 &&
           __atomic_load_n(&page->chain_start, __ATOMIC_SEQ_CST) == start;
}

void slot_allow_chains(struct slot_page *page, uint64_t start)
{
    __atomic_store_n(&page->chain_start, start, __ATOMIC_SEQ_CST);
}

uint64_t slot_chain_word(const struct slot_page *page)
{
    return __atomic_load_n(&page->chain, __ATOMIC_SEQ_CST);
}

void slot_set_chain(struct slot_page *page, bool exists)
{
    __atomic_store_n(&page->chain, exists, __ATOMIC_SEQ_CST);
}
