#include "shim/syscall/covered.h"

#include <link.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/param.h>

#include "vfs/client/guest_vfs.h"

struct range {
    uintptr_t first;
    _Atomic uintptr_t end; /* It equals `first` after a removal. */
    bool is_exempt;
    struct range *next;
};

/* The list only grows, so that it needs no lock. */
static struct range *_Atomic ranges;

static struct range *find(const void *code)
{
    struct range *r = ranges;

    while (r != NULL &&
           ((uintptr_t)code < r->first || (uintptr_t)code >= r->end)) {
        r = r->next;
    }
    return r;
}

/* An optimizer may have spread the module's code over several segments. */
static int measure_module(struct dl_phdr_info *info, size_t size, void *arg)
{
    struct range *r = arg;
    uintptr_t first = UINTPTR_MAX, end = 0;

    (void)size;
    for (unsigned i = 0; i < info->dlpi_phnum; i++) {
        const ElfW(Phdr) *s = &info->dlpi_phdr[i];

        if (s->p_type == PT_LOAD) {
            first = MIN(first, info->dlpi_addr + s->p_vaddr);
            end = MAX(end, info->dlpi_addr + s->p_vaddr + s->p_memsz);
        }
    }
    if (r->first < first || r->first >= end) {
        return 0;
    }
    r->first = first;
    r->end = end;
    return 1;
}

static bool add(const void *code, bool is_exempt)
{
    struct range *r = malloc(sizeof *r);

    if (r == NULL) {
        return false;
    }
    *r = (struct range){.first = (uintptr_t)code, .is_exempt = is_exempt};
    if (dl_iterate_phdr(measure_module, r) != 1) {
        free(r);
        return false;
    }
    while (!atomic_compare_exchange_weak(&ranges, &r->next, r)) {
    }
    return true;
}

void marmot_preload_covers(const void *code)
{
    if (find(code) == NULL) {
        (void)add(code, true);
    }
}

bool covered_add_sqlite(const void *code)
{
    return add(code, false);
}

void covered_remove_sqlite(const void *code)
{
    struct range *r = find(code);

    r->end = r->first;
}

bool covered_is_exempt(const void *caller)
{
    const struct range *r = find(caller);

    return r != NULL && r->is_exempt;
}

bool covered_has_sqlite(const void *caller)
{
    return find(caller) != NULL;
}
