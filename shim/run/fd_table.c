/* Maps each descriptor that a program under `marmot run` has received to its
 * *use*: one database in one process. The table has a list for each descriptor
 * number, with one record per process. A record also has the identity of the
 * file, because the program can close the descriptor and reuse its number.
 *
 * close() is not intercepted, so a *sweep* checks the descriptors every 2 s. A
 * use ends with its last descriptor. Neither is fork() intercepted, so a lookup
 * that finds no record of the process falls back to another process's record of
 * the same number and file.
 *
 * A *liveness descriptor* shows the node that a session is alive. It does not
 * keep its use from ending, and a later use in that process reuses its
 * number. */
#include "shim/run/fd_table.h"

#include <stdlib.h>

#include "base/clock.h"

/* close() is not intercepted, so the descriptors are examined this often. */
#define SWEEP_MS 2000

/* Records a descriptor that a process has received or inherited, and its file.
 * A liveness descriptor stays in the process after its use has ended. Its
 * record then has no use, and the next session takes over the number. */
static struct given {
    struct use *use;
    pid_t pid;
    struct file_id file;
    struct given *next;
} * given[NUMBERS_MAX];
static unsigned n_given;
static uint64_t swept_us;
static unsigned age = 1;
static struct regions regions;
static void (*on_unused)(void);

void fd_table_begin(const struct regions *r, void (*unused)(void))
{
    regions = *r;
    on_unused = unused;
}

unsigned fd_table_age(void)
{
    return age;
}

bool fd_table_has_number(int fd)
{
    return __atomic_load_n(&given[fd], __ATOMIC_RELAXED) != NULL;
}

bool fd_table_is_wal(int fd)
{
    return fd >= filter_band_of(&regions, fd)[REGION_WAL];
}

static bool is_life(int fd)
{
    return fd >= filter_band_of(&regions, fd)[REGION_LIFE];
}

static struct given **record_of(pid_t pid, int fd)
{
    struct given **at = &given[fd];

    while (*at != NULL && (*at)->pid != pid) {
        at = &(*at)->next;
    }
    return at;
}

static void forget(struct given **at, int fd)
{
    struct given *g = *at;

    /* Only the record of a liveness descriptor can lack a use.
     * NOLINTNEXTLINE(clang-analyzer-core.NullDereference) */
    if (!is_life(fd) && --g->use->given == 0) {
        on_unused();
    }
    *at = g->next;
    free(g);
    n_given--;
    age++;
}

void fd_table_record(struct use *u, int fd, struct file_id file)
{
    int span = fd + 1 - filter_band_of(&regions, fd)[REGION_WAL];
    struct given **at = record_of(u->pid, fd);
    struct given *g = malloc(sizeof *g);

    if (!is_life(fd)) {
        u->given += g != NULL;
        u->wal_span = span > u->wal_span ? span : u->wal_span;
    }
    if (*at != NULL) {
        forget(at, fd);
    }
    if (g != NULL) {
        *g = (struct given){u, u->pid, file, given[fd]};
        given[fd] = g;
        n_given++;
    }
    age++;
}

struct use *fd_table_find(pid_t pid, int fd, struct file_id file)
{
    const struct given *found = NULL;

    for (const struct given *g = given[fd]; g != NULL; g = g->next) {
        if (g->use == NULL || !file_id_equal(g->file, file)) {
            continue;
        }
        if (g->pid == pid) {
            return g->use;
        }
        found = g;
    }
    return found == NULL ? NULL : found->use;
}

static bool is_still_open(const struct given *g, pid_t tid, int fd)
{
    struct file_id file;

    return program_file(tid, fd, &file) && file_id_equal(g->file, file);
}

/* The program may have closed the descriptor, and used the number itself. */
static int claim_life_in(struct use *u, const int *first, pid_t tid)
{
    for (int fd = first[REGION_LIFE]; fd < first[REGIONS]; fd++) {
        struct given *g = *record_of(u->pid, fd);

        if (g != NULL && (g->use == NULL || g->use == u) &&
            is_still_open(g, tid, fd)) {
            g->use = u;
            return fd;
        }
    }
    return -1;
}

int fd_table_claim_life(struct use *u, pid_t tid)
{
    int fd = -1;

    for (int band = 0; band < BANDS && fd < 0; band++) {
        fd = claim_life_in(u, regions.first[band], tid);
    }
    return fd;
}

static int count_in(const struct use *u, enum band band)
{
    const int *first = regions.first[band];
    int n = 0;

    for (int fd = first[REGION_WAL];
         n < 2 && fd < first[REGION_WAL] + u->wal_span &&
         fd < first[REGION_LIFE];
         fd++) {
        for (const struct given *g = given[fd]; g != NULL; g = g->next) {
            n += g->use == u && is_still_open(g, u->pid, fd);
        }
    }
    return n;
}

int fd_table_count_wals(const struct use *u)
{
    int n = count_in(u, BAND_HIGH);

    if (regions.first[BAND_LOW][0] != regions.first[BAND_HIGH][0]) {
        n += count_in(u, BAND_LOW);
    }
    return n < 2 ? n : 2;
}

/* Calls `visit` for each record. It may remove or add records of that number.
 */
static void each_record(void (*visit)(struct given **at, int fd, void *arg),
                        void *arg)
{
    for (int fd = 0; fd < NUMBERS_MAX; fd++) {
        for (struct given *g = given[fd], *next; g != NULL; g = next) {
            next = g->next;
            visit(record_of(g->pid, fd), fd, arg);
        }
    }
}

static void take_back(struct given **at, int fd, void *use)
{
    if ((*at)->use == use && is_life(fd)) {
        (*at)->use = NULL;
    } else if ((*at)->use == use) {
        forget(at, fd);
    }
}

void fd_table_take_back(struct use *u)
{
    age++;
    each_record(take_back, u);
}

struct heritage {
    const struct use *parent;
    struct use *child;
};

/* The child gets all records at once. If the parent ended its use in between,
 * the child could take the write lock and then write the WAL unnoticed. */
static void inherit(struct given **at, int fd, void *arg)
{
    const struct heritage *h = arg;
    const struct given *g = *at;

    if (g->use == h->parent && !is_life(fd) &&
        *record_of(h->child->pid, fd) == NULL) {
        fd_table_record(h->child, fd, g->file);
    }
}

void fd_table_inherit(const struct use *parent, struct use *child)
{
    each_record(inherit, &(struct heritage){parent, child});
}

static void hand_over(struct given **at, int fd, void *arg)
{
    const struct heritage *h = arg;

    if ((*at)->use == h->parent && !is_life(fd)) {
        fd_table_record(h->child, fd, (*at)->file);
    }
}

void fd_table_hand_over(const struct use *from, struct use *to)
{
    each_record(hand_over, &(struct heritage){from, to});
}

/* One open descriptor keeps a use, so its other descriptors are not examined.
 */
static void forget_if_closed(struct given **at, int fd, void *unused)
{
    const struct given *g = *at;
    /* each_record() passes only records that are in the table.
     * NOLINTNEXTLINE(clang-analyzer-core.NullDereference) */
    struct use *u = g->use;

    (void)unused;
    if (u != NULL && (u->busy > 0 || u->open_us == swept_us || is_life(fd))) {
        return;
    }
    if (program_has_closed(g->pid, fd, g->file)) {
        forget(at, fd);
    } else if (u != NULL) {
        u->open_us = swept_us;
    }
}

int fd_table_sweep(void)
{
    uint64_t now = clock_us();

    if (now - swept_us >= SWEEP_MS * UINT64_C(1000)) {
        swept_us = now;
        each_record(forget_if_closed, NULL);
    }
    return SWEEP_MS - (int)((now - swept_us) / 1000);
}

bool fd_table_has_records(void)
{
    return n_given > 0;
}
