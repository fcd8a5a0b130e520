/* The signal handler must be async-signal-safe, so it uses only system calls
 * and the stack. If the list of replaced pages is full, the next fault kills
 * the process. */
#include "vfs/file/cut_file.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/sidecar.h"
#include "vfs/shared/slot_word.h"

#define PAGE_BYTES 4096u
#define LOST_MAX 1024

static atomic_uintptr_t lost[LOST_MAX]; /* 0: free */
static atomic_bool any;                 /* Set once any page was replaced. */

/* Other programs can truncate these files. All other mappings are private to
 * the node. */
static const char *const names[] = {SIDECAR_SHM, SIDECAR_WAL, SLOT_SUFFIX};
enum { NAMES = sizeof names / sizeof names[0], SHM_BIT = 1 };

/* One line of /proc/self/maps, as it is read: FROM-TO ... PATH */
struct line {
    uintptr_t ends[2];
    unsigned field, matched[NAMES];
    unsigned found; /* This has a bit for each name that the path contains. */
};

static void look_for_names(struct line *l, char c)
{
    for (int i = 0; i < NAMES; i++) {
        unsigned *n = &l->matched[i];
        *n = c == names[i][*n] ? *n + 1 : c == names[i][0];
        if (names[i][*n] == '\0') {
            l->found |= 1u << i;
            *n = 0;
        }
    }
}

static unsigned take_char(struct line *l, char c, uintptr_t at)
{
    unsigned digit = c <= '9' ? (unsigned)(c - '0') : (unsigned)(c - 'a' + 10);
    unsigned found;

    if (c == '\n') {
        found = at >= l->ends[0] && at < l->ends[1] ? l->found : 0;
        *l = (struct line){0};
        return found;
    }
    if (l->field < 2 && (c == '-' || c == ' ')) {
        l->field++;
    } else if (l->field < 2) {
        l->ends[l->field] = l->ends[l->field] << 4 | digit;
    } else {
        look_for_names(l, c);
    }
    return 0;
}

/* Returns the bits of the names that the file mapped at `at` has. */
static unsigned names_at(uintptr_t at)
{
    struct line line = {0};
    unsigned found = 0;
    char bytes[1024];
    ssize_t n = 1;
    int fd = open("/proc/self/maps", O_RDONLY | O_CLOEXEC);

    while (!found && fd >= 0 && n > 0) {
        n = read(fd, bytes, sizeof bytes);
        for (ssize_t i = 0; i < n && !found; i++) {
            found = take_char(&line, bytes[i], at);
        }
    }
    close_if_open(fd);
    return found;
}

static bool note(uintptr_t page)
{
    for (int i = 0; i < LOST_MAX; i++) {
        uintptr_t none = 0;
        if (atomic_compare_exchange_strong(&lost[i], &none, page)) {
            atomic_store(&any, true);
            return true;
        }
    }
    return false;
}

static void on_fault(int number, siginfo_t *info, void *context)
{
    uintptr_t page = (uintptr_t)info->si_addr & ~(uintptr_t)(PAGE_BYTES - 1);
    int error = errno;
    unsigned found = names_at(page);

    (void)context;
    if (found == 0 || ((found & SHM_BIT) != 0 && !note(page)) ||
        mmap((void *)page, PAGE_BYTES, PROT_READ | PROT_WRITE,
             MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED, -1, 0) == MAP_FAILED) {
        signal(number, SIG_DFL); /* The fault repeats and is then fatal. */
    }
    errno = error;
}

void cut_file_survive(void)
{
    struct sigaction action = {.sa_sigaction = on_fault,
                               .sa_flags = SA_SIGINFO};

    sigemptyset(&action.sa_mask);
    sigaction(SIGBUS, &action, NULL);
}

static bool is_of(uintptr_t page, const struct wal_index *x)
{
    for (uint32_t i = 0; i < x->count; i++) {
        uintptr_t block = (uintptr_t)x->blocks[i];
        if (block != 0 && page >= block &&
            page < block + WAL_INDEX_BLOCK_BYTES) {
            return true;
        }
    }
    return false;
}

bool cut_file_lost(const struct wal_index *x)
{
    for (int i = 0; i < LOST_MAX && atomic_load(&any); i++) {
        if (is_of(atomic_load(&lost[i]), x)) {
            return true;
        }
    }
    return false;
}

void cut_file_forget(const void *mapping, size_t bytes)
{
    for (int i = 0; i < LOST_MAX && atomic_load(&any); i++) {
        uintptr_t page = atomic_load(&lost[i]);

        if (page - (uintptr_t)mapping < bytes) {
            (void)atomic_compare_exchange_strong(&lost[i], &page, 0);
        }
    }
}
