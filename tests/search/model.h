/* A small ELF file with what the search takes for an SQLite. Its addresses
 * equal its offsets, and no byte of it can be run. */
#ifndef TESTS_SEARCH_MODEL_H
#define TESTS_SEARCH_MODEL_H

#include <elf.h>
#include <stddef.h>
#include <string.h>

#define SQLITE_CORE
#include <sqlite3ext.h>

#define MODEL_AT(member) offsetof(struct model, member)
#define MODEL_SLOT(name) (offsetof(sqlite3_api_routines, name) / 8)

enum { MODEL_CODE, MODEL_DATA, MODEL_RELRO, MODEL_DYNAMIC, MODEL_SEGMENTS };

struct model {
    Elf64_Ehdr header;
    Elf64_Phdr segments[MODEL_SEGMENTS];
    char names[2][16];
    Elf64_Sym symbol;
    Elf64_Rela relocation; /* It gives the table its first slot. */
    uint8_t version[32];   /* sqlite3_libversion_number() */
    uint8_t code[32];
    Elf64_Dyn dynamic[4]; /* The data begins here. */
    uint64_t finder;      /* pAppData points to it. */
    uint64_t tables[2][MODEL_SLOT(database_file_object) + 1];
    sqlite3_vfs vfs[4]; /* The writable data begins here. */
};

static inline void model_point(void *pointer, uint64_t address)
{
    memcpy(pointer, &address, sizeof address);
}

static inline void model_set_version(struct model *m, uint32_t version)
{
    uint32_t arm[] = {0xd503245f, 0x52800000 | (version & 0xffff) << 5,
                      0x72a00000 | (version >> 16) << 5};

    if (m->header.e_machine == EM_AARCH64) { /* bti c; movz; movk */
        memcpy(m->version, arm, sizeof arm);
    } else { /* endbr64; mov eax */
        memcpy(m->version, (uint8_t[]){0xf3, 0x0f, 0x1e, 0xfa, 0xb8}, 5);
        memcpy(m->version + 5, &version, sizeof version);
    }
}

static inline Elf64_Phdr model_segment(uint32_t type, uint32_t flags,
                                       size_t first, size_t end)
{
    return (Elf64_Phdr){.p_type = type,
                        .p_flags = flags,
                        .p_offset = first,
                        .p_vaddr = first,
                        .p_filesz = end - first,
                        .p_memsz = end - first};
}

/* The second table and the second pair of VFSs stay empty. */
static inline void model_init(struct model *m, uint16_t machine)
{
    size_t data = MODEL_AT(dynamic);

    *m = (struct model){
        .header = {.e_ident = {0x7f, 'E', 'L', 'F', ELFCLASS64, ELFDATA2LSB},
                   .e_machine = machine,
                   .e_phoff = MODEL_AT(segments),
                   .e_phnum = MODEL_SEGMENTS},
        .segments = {model_segment(PT_LOAD, PF_R | PF_X, 0, data),
                     model_segment(PT_LOAD, PF_R | PF_W, data, sizeof *m),
                     model_segment(PT_GNU_RELRO, PF_R, data, MODEL_AT(vfs)),
                     model_segment(PT_DYNAMIC, PF_R, data, MODEL_AT(finder))},
        .names = {"unix", "unix-none"},
        .relocation = {.r_offset = MODEL_AT(tables),
                       .r_addend = MODEL_AT(code)},
        .dynamic = {{DT_RELA, {MODEL_AT(relocation)}},
                    {DT_RELASZ, {sizeof m->relocation}},
                    {DT_SYMTAB, {MODEL_AT(symbol)}}}};
    model_set_version(m, 3046001);
    for (size_t i = 1; i < sizeof m->tables[0] / 8; i++) {
        m->tables[0][i] = MODEL_AT(code);
    }
    m->tables[0][MODEL_SLOT(global_recover)] = 0;
    m->tables[0][MODEL_SLOT(libversion_number)] = MODEL_AT(version);
    for (size_t i = 0; i < 2; i++) {
        m->vfs[i] = (sqlite3_vfs){.iVersion = 3, .szOsFile = 120};
        model_point(&m->vfs[i].zName, MODEL_AT(names) + i * sizeof *m->names);
        model_point(&m->vfs[i].pAppData, MODEL_AT(finder));
        model_point(&m->vfs[i].xOpen, MODEL_AT(code));
        model_point(&m->vfs[i].xAccess, MODEL_AT(code) + 8);
    }
}

#endif
