/* The search reads only a module's readable segments, and finds only what lies
 * within them. Random bytes would never resemble SQLite, so the input is a list
 * of changes to a file that does: two bytes of offset, and the new byte. */
#include "tests/fuzz/fuzz.h"
#include "tests/search/model.h"
#include "vfs/search/elf_image.h"

#define IMAGE_BYTES_MAX (1u << 20)

/* The linter lacks the sanitizer's headers. */
void poison(const void *at, size_t len) __asm__("__asan_poison_memory_region");
void unpoison(const void *at,
              size_t len) __asm__("__asan_unpoison_memory_region");

static bool is_within(const struct module *m, uintptr_t address, size_t len,
                      unsigned flags)
{
    for (const Elf64_Phdr *s = m->segments; s < m->segments + m->count; s++) {
        if (s->p_type == PT_LOAD && (s->p_flags & flags) == flags &&
            address >= s->p_vaddr &&
            address + len <= s->p_vaddr + s->p_filesz) {
            return true;
        }
    }
    return false;
}

/* The sanitizer watches a copy of the image, in which all gaps are poisoned. */
static void search(const struct elf_image *image)
{
    struct module m = image->module;
    char *copy = malloc(image->size);
    uintptr_t vfs, table;

    memcpy(copy, image->memory, image->size);
    m.shift = (uintptr_t)copy;
    poison(copy, image->size);
    for (const Elf64_Phdr *s = m.segments; s < m.segments + m.count; s++) {
        if (s->p_type == PT_LOAD && (s->p_flags & PF_R) != 0) {
            unpoison(copy + s->p_vaddr, s->p_filesz);
        }
    }
    vfs = sqlite_search_vfs(&m);
    table = vfs != 0 ? sqlite_search_table(&m, vfs) : 0;
    CHECK(vfs == 0 || is_within(&m, vfs, 2 * sizeof(sqlite3_vfs), PF_W));
    CHECK(table == 0 ||
          is_within(&m, table, sizeof((struct model *)0)->tables[0], PF_R));
    unpoison(copy, image->size);
    free(copy);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct model *file = malloc(sizeof *file);
    struct elf_image image;

    model_init(file, size % 3 == 1 ? EM_AARCH64 : EM_X86_64);
    for (size_t i = 0; i + 3 <= size; i += 3) {
        ((uint8_t *)file)[(size_t)(data[i] | data[i + 1] << 8) % sizeof *file] =
            data[i + 2];
    }
    if (elf_image_init(&image, file, sizeof *file) == 0) {
        if (image.size <= IMAGE_BYTES_MAX) {
            search(&image);
        }
        elf_image_close(&image);
    }
    free(file);
    return 0;
}
