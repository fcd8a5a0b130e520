/* The image keeps the file's own addresses. Packed relative relocations then
 * change nothing, so only the table DT_RELA is applied. */
#include "vfs/search/elf_image.h"

#include <errno.h>
#include <fcntl.h>
#include <stdckdint.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"

constexpr uint64_t ADDRESS_MAX = UINT64_C(1) << 32;

/* Returns the image's `len` bytes at an aligned address, or NULL. */
static void *at(const struct elf_image *image, uint64_t address, size_t len)
{
    uint64_t end;

    return address % 8 == 0 && !ckd_add(&end, address, len) &&
                   end <= image->size
               ? (char *)image->memory + address
               : NULL;
}

static uint64_t dynamic_value(const struct elf_image *image, int64_t tag)
{
    const struct module *m = &image->module;

    for (const Elf64_Phdr *s = m->segments; s < m->segments + m->count; s++) {
        const Elf64_Dyn *d =
            s->p_type == PT_DYNAMIC ? at(image, s->p_vaddr, s->p_filesz) : NULL;

        for (size_t i = 0; d != NULL && i < s->p_filesz / sizeof *d; i++) {
            if (d[i].d_tag == tag) {
                return d[i].d_un.d_val;
            }
        }
    }
    return 0;
}

/* A symbol of another module has the value 0. */
static void relocate(struct elf_image *image, size_t file_len)
{
    uint64_t symbols = dynamic_value(image, DT_SYMTAB);
    uint64_t len = MIN(dynamic_value(image, DT_RELASZ), file_len);
    const Elf64_Rela *r = at(image, dynamic_value(image, DT_RELA), len);

    for (size_t i = 0; r != NULL && i < len / sizeof *r; i++) {
        const Elf64_Sym *symbol =
            at(image, symbols + ELF64_R_SYM(r[i].r_info) * sizeof *symbol,
               sizeof *symbol);
        uint64_t *place = at(image, r[i].r_offset, sizeof *place);

        if (place != NULL && symbol != NULL) {
            *place = symbol->st_value + (uint64_t)r[i].r_addend;
        }
    }
}

static bool has_valid_header(const Elf64_Ehdr *h, size_t len)
{
    return len >= sizeof *h && memcmp(h->e_ident, ELFMAG, SELFMAG) == 0 &&
           h->e_ident[EI_CLASS] == ELFCLASS64 &&
           h->e_ident[EI_DATA] == ELFDATA2LSB &&
           (h->e_machine == EM_X86_64 || h->e_machine == EM_AARCH64) &&
           h->e_phoff % 8 == 0 && h->e_phoff <= len &&
           h->e_phnum <= (len - h->e_phoff) / sizeof(Elf64_Phdr);
}

/* Returns the end of the last segment, or 0 if a segment is not in the file. */
static size_t size_of(const struct module *m, size_t len)
{
    size_t size = 0;

    for (const Elf64_Phdr *s = m->segments; s < m->segments + m->count; s++) {
        uint64_t end;

        if (s->p_type != PT_LOAD) {
            continue;
        }
        if (ckd_add(&end, s->p_offset, s->p_filesz) || end > len ||
            s->p_vaddr > ADDRESS_MAX) {
            return 0;
        }
        size = MAX(size, s->p_vaddr + s->p_filesz);
    }
    return size;
}

int elf_image_init(struct elf_image *image, const void *file, size_t len)
{
    const Elf64_Ehdr *h = file;
    struct module m;
    size_t size;
    char *memory;

    if (!has_valid_header(h, len)) {
        return ERR_CORRUPT;
    }
    m = (struct module){
        .segments = (const Elf64_Phdr *)((const char *)file + h->e_phoff),
        .count = h->e_phnum,
        .machine = h->e_machine};
    size = size_of(&m, len);
    if (size == 0) {
        return ERR_CORRUPT;
    }
    memory = mmap(NULL, size, PROT_READ | PROT_WRITE,
                  MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (memory == MAP_FAILED) {
        return -ENOMEM;
    }
    for (const Elf64_Phdr *s = m.segments; s < m.segments + m.count; s++) {
        if (s->p_type == PT_LOAD) {
            memcpy(memory + s->p_vaddr, (const char *)file + s->p_offset,
                   s->p_filesz);
        }
    }
    m.shift = (uintptr_t)memory;
    *image = (struct elf_image){m, memory, size};
    relocate(image, len);
    return 0;
}

void elf_image_close(struct elf_image *image)
{
    munmap(image->memory, image->size);
}

static int search(const void *file, size_t len, enum no_vfs_reason *reason)
{
    struct elf_image image;
    int rv = elf_image_init(&image, file, len);
    uintptr_t vfs;

    if (rv != 0) {
        return rv;
    }
    vfs = sqlite_search_vfs(&image.module);
    *reason = vfs == 0                                       ? NO_VFS_NOT_FOUND
              : sqlite_search_table(&image.module, vfs) == 0 ? NO_VFS_NO_TABLE
                                                             : NO_VFS_NONE;
    elf_image_close(&image);
    return 0;
}

int elf_image_search(const char *path, enum no_vfs_reason *reason)
{
    int rv, fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    void *file = MAP_FAILED;
    struct stat st;

    if (fd < 0) {
        return -errno;
    }
    if (fstat(fd, &st) == 0) {
        file = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
    }
    rv = file == MAP_FAILED ? -errno : search(file, (size_t)st.st_size, reason);
    if (file != MAP_FAILED) {
        munmap(file, (size_t)st.st_size);
    }
    close(fd);
    return rv;
}
