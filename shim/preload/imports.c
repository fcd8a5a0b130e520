/* The module calls an import through an entry of its global offset table. The
 * relocations name the function of each entry (elf(5)). */
#include "shim/preload/imports.h"

#include <dlfcn.h>
#include <link.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

#ifdef __x86_64__
enum { JUMP_SLOT = R_X86_64_JUMP_SLOT, GLOB_DAT = R_X86_64_GLOB_DAT };
#else
enum { JUMP_SLOT = R_AARCH64_JUMP_SLOT, GLOB_DAT = R_AARCH64_GLOB_DAT };
#endif

struct module {
    const struct link_map *map;
    /* The loader has made this range read-only after relocation. */
    uintptr_t protected_from, protected_to;
    void *(*replacement)(const char *name);
};

static uintptr_t page_of(uintptr_t address)
{
    return address & ~((uintptr_t)getpagesize() - 1);
}

static int find_protected(struct dl_phdr_info *info, size_t size, void *arg)
{
    struct module *m = arg;

    (void)size;
    if (info->dlpi_addr != m->map->l_addr) {
        return 0;
    }
    for (unsigned i = 0; i < info->dlpi_phnum; i++) {
        const Elf64_Phdr *p = &info->dlpi_phdr[i];
        if (p->p_type == PT_GNU_RELRO) {
            m->protected_from = page_of(info->dlpi_addr + p->p_vaddr);
            m->protected_to =
                page_of(info->dlpi_addr + p->p_vaddr + p->p_memsz);
        }
    }
    return 1;
}

static uintptr_t value_of(const struct module *m, Elf64_Sxword tag)
{
    for (const Elf64_Dyn *d = m->map->l_ld; d->d_tag != DT_NULL; d++) {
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

    return (const void *)(at != 0 && at < m->map->l_addr ? at + m->map->l_addr
                                                         : at);
}

static void set_entry(const struct module *m, uintptr_t at, void *function)
{
    bool is_protected = at >= m->protected_from && at < m->protected_to;
    void *page = (void *)page_of(at);

    if (is_protected && mprotect(page, 1, PROT_READ | PROT_WRITE) != 0) {
        return;
    }
    __atomic_store_n((void **)at, function, __ATOMIC_RELEASE);
    if (is_protected) {
        (void)mprotect(page, 1, PROT_READ);
    }
}

static void redirect(const struct module *m, Elf64_Sxword table,
                     Elf64_Sxword size)
{
    const Elf64_Rela *r = table_of(m, table);
    const Elf64_Sym *symbols = table_of(m, DT_SYMTAB);
    const char *names = table_of(m, DT_STRTAB);
    size_t count = r == NULL ? 0 : value_of(m, size) / sizeof *r;

    for (size_t i = 0; symbols != NULL && names != NULL && i < count; i++) {
        uint64_t type = ELF64_R_TYPE(r[i].r_info);
        const Elf64_Sym *symbol = &symbols[ELF64_R_SYM(r[i].r_info)];
        void *function = type == JUMP_SLOT || type == GLOB_DAT
                             ? m->replacement(names + symbol->st_name)
                             : NULL;
        if (function != NULL) {
            set_entry(m, m->map->l_addr + r[i].r_offset, function);
        }
    }
}

void imports_redirect(void *handle, void *(*replacement)(const char *name))
{
    struct module m = {.replacement = replacement};

    if (dlinfo(handle, RTLD_DI_LINKMAP, (void *)&m.map) == 0) {
        dl_iterate_phdr(find_protected, &m);
        redirect(&m, DT_JMPREL, DT_PLTRELSZ);
        redirect(&m, DT_RELA, DT_RELASZ);
    }
}
