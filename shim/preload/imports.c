/* Changes which functions a loaded ELF module calls, by rewriting the addresses
 * that the dynamic loader has filled in.
 *
 * A module calls an imported function through an entry of its *global offset
 * table*. Its *relocations* give the address of each entry and the name of its
 * function (elf(5)). This file finds the module among the loaded objects, walks
 * its two relocation tables, and stores the new address in each entry that
 * matches. If the loader has made the entry's page read-only (RELRO), the page
 * is made writable for that store.
 *
 * A function pointer in the module's data has another type of relocation.
 * imports_redirect() leaves it unchanged, and imports_remain() reports it. */
#include "shim/preload/imports.h"

#include <dlfcn.h>
#include <link.h>
#include <pthread.h>
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

#ifdef __x86_64__
enum { JUMP_SLOT = R_X86_64_JUMP_SLOT, GLOB_DAT = R_X86_64_GLOB_DAT };
enum { POINTER = R_X86_64_64 };
#else
enum { JUMP_SLOT = R_AARCH64_JUMP_SLOT, GLOB_DAT = R_AARCH64_GLOB_DAT };
enum { POINTER = R_AARCH64_ABS64 };
#endif

struct module {
    uintptr_t base;
    const Elf64_Dyn *dynamic;
    /* The loader has made this range read-only after relocation. */
    uintptr_t protected_from, protected_to;
};

struct import {
    const char *name;
    uintptr_t entry;
    bool in_offset_table;
    bool in_data;
    bool defined_here;     /* The module refers to a function of its own. */
    uintptr_t own_address; /* It is valid if defined_here is true. */
};

/* Returns false to report a failure. The other imports are still visited. */
typedef bool import_fn(const struct module *m, const struct import *import,
                       void *arg);

static uintptr_t page_of(uintptr_t address)
{
    return address & ~((uintptr_t)getpagesize() - 1);
}

static struct module module_of(const struct dl_phdr_info *info)
{
    struct module m = {.base = info->dlpi_addr};

    for (unsigned i = 0; i < info->dlpi_phnum; i++) {
        const Elf64_Phdr *p = &info->dlpi_phdr[i];
        if (p->p_type == PT_GNU_RELRO) {
            m.protected_from = page_of(m.base + p->p_vaddr);
            m.protected_to = page_of(m.base + p->p_vaddr + p->p_memsz);
        } else if (p->p_type == PT_DYNAMIC) {
            m.dynamic = (const Elf64_Dyn *)(m.base + p->p_vaddr);
        }
    }
    return m;
}

static uintptr_t value_of(const struct module *m, Elf64_Sxword tag)
{
    for (const Elf64_Dyn *d = m->dynamic; d != NULL && d->d_tag != DT_NULL;
         d++) {
        if (d->d_tag == tag) {
            return d->d_un.d_val;
        }
    }
    return 0;
}

/* The loader relocates these addresses only if the section is writable. */
static const void *table_of(const struct module *m, Elf64_Sxword tag)
{
    uintptr_t at = value_of(m, tag);

    return (const void *)(at != 0 && at < m->base ? at + m->base : at);
}

static bool visit_table(const struct module *m, Elf64_Sxword table,
                        Elf64_Sxword size, import_fn *visit, void *arg)
{
    const Elf64_Rela *r = table_of(m, table);
    const Elf64_Sym *symbols = table_of(m, DT_SYMTAB);
    const char *names = table_of(m, DT_STRTAB);
    size_t count = r == NULL ? 0 : value_of(m, size) / sizeof *r;
    bool good = true;

    for (size_t i = 0; symbols != NULL && names != NULL && i < count; i++) {
        uint64_t type = ELF64_R_TYPE(r[i].r_info);
        const Elf64_Sym *symbol = &symbols[ELF64_R_SYM(r[i].r_info)];
        struct import import = {
            .name = names + symbol->st_name,
            .entry = m->base + r[i].r_offset,
            .in_offset_table = type == JUMP_SLOT || type == GLOB_DAT,
            .in_data = type == POINTER,
            .own_address =
                m->base + symbol->st_value + (uintptr_t)r[i].r_addend,
            .defined_here = symbol->st_shndx != SHN_UNDEF};

        good = (symbol->st_name == 0 || visit(m, &import, arg)) && good;
    }
    return good;
}

static bool visit_imports(const struct module *m, import_fn *visit, void *arg)
{
    bool good = visit_table(m, DT_JMPREL, DT_PLTRELSZ, visit, arg);

    return visit_table(m, DT_RELA, DT_RELASZ, visit, arg) && good;
}

/* ---- redirecting --------------------------------------------------------- */

struct redirection {
    const struct link_map *map;
    struct module module;
    void *(*replacement)(const char *name);
    bool (*matches)(const char *name);
};

static bool set_entry(const struct module *m, uintptr_t at, void *function)
{
    /* Another thread must not protect the page before the store. */
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    bool is_protected = at >= m->protected_from && at < m->protected_to;
    void *page = (void *)page_of(at);
    bool writable;

    pthread_mutex_lock(&mutex);
    writable = !is_protected || mprotect(page, 1, PROT_READ | PROT_WRITE) == 0;
    if (writable) {
        __atomic_store_n((void **)at, function, __ATOMIC_RELEASE);
    }
    if (is_protected) {
        (void)mprotect(page, 1, PROT_READ);
    }
    pthread_mutex_unlock(&mutex);
    return writable;
}

static bool redirect(const struct module *m, const struct import *import,
                     void *arg)
{
    const struct redirection *r = arg;
    void *function =
        import->in_offset_table ? r->replacement(import->name) : NULL;

    return function == NULL || set_entry(m, import->entry, function);
}

static int find_module(struct dl_phdr_info *info, size_t size, void *arg)
{
    struct redirection *r = arg;

    (void)size;
    r->module = module_of(info);
    return r->module.dynamic == r->map->l_ld;
}

static bool visit_module(void *handle, import_fn *visit, struct redirection r)
{
    return dlinfo(handle, RTLD_DI_LINKMAP, (void *)&r.map) == 0 &&
           dl_iterate_phdr(find_module, &r) != 0 &&
           visit_imports(&r.module, visit, &r);
}

bool imports_redirect(void *handle, void *(*replacement)(const char *name))
{
    return visit_module(handle, redirect,
                        (struct redirection){.replacement = replacement});
}

static bool bind_locally(const struct module *m, const struct import *import,
                         void *arg)
{
    const struct redirection *r = arg;

    return !import->defined_here ||
           !(import->in_offset_table || import->in_data) ||
           !r->matches(import->name) ||
           set_entry(m, import->entry, (void *)import->own_address);
}

bool imports_bind_locally(void *handle, bool (*matches)(const char *name))
{
    return visit_module(handle, bind_locally,
                        (struct redirection){.matches = matches});
}

/* ---- checking ------------------------------------------------------------ */

static bool is_other_import(const struct module *m, const struct import *import,
                            void *arg)
{
    const struct redirection *r = arg;

    (void)m;
    return import->defined_here || !r->matches(import->name);
}

bool imports_lack(void *handle, bool (*matches)(const char *name))
{
    return visit_module(handle, is_other_import,
                        (struct redirection){.matches = matches});
}

struct search {
    const struct link_map *map;
    bool reached; /* The loader lists modules in the order of loading. */
    bool (*matches)(const char *name);
};

static bool is_covered(const struct module *m, const struct import *import,
                       void *arg)
{
    const struct search *s = arg;

    return import->defined_here || !s->matches(import->name) ||
           (import->in_offset_table && m->dynamic == s->map->l_ld);
}

static int find_remaining(struct dl_phdr_info *info, size_t size, void *arg)
{
    struct module m = module_of(info);
    struct search *s = arg;

    (void)size;
    s->reached = s->reached || m.dynamic == s->map->l_ld;
    return s->reached && !visit_imports(&m, is_covered, s);
}

bool imports_remain(void *handle, bool (*matches)(const char *name))
{
    struct search s = {.matches = matches};

    return dlinfo(handle, RTLD_DI_LINKMAP, (void *)&s.map) != 0 ||
           dl_iterate_phdr(find_remaining, &s) != 0;
}
