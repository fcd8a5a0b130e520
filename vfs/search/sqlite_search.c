/* No function of libc sees the module's memory, because a sanitizer in the
 * program would intercept it, and report reads across its variables. */
#include "vfs/search/sqlite_search.h"

#define SQLITE_CORE /* The header then defines no macro for each function. */
#include <sqlite3ext.h>

#define SLOT(name) (offsetof(sqlite3_api_routines, name) / WORD)

constexpr size_t WORD = sizeof(uintptr_t);
constexpr size_t SLOTS = SLOT(database_file_object) + 1; /* SQLite 3.32 */
constexpr uint32_t VERSION_MIN = 3032000;
constexpr uint32_t VERSION_MAX = 3999999;
/* The table and the VFS's pAppData are constants of one object file. */
constexpr uintptr_t DISTANCE_MAX = 1 << 20;
/* A function's first instructions may set up a frame and mark a jump target. */
constexpr size_t PROLOGUE_BYTES = 12;

const char *no_vfs_text(enum no_vfs_reason reason)
{
    switch (reason) {
    case NO_VFS_NOT_FOUND:
        return "its SQLite was not recognized";
    case NO_VFS_TURNED_OFF:
        return "MARMOT_FIND_SQLITE is off";
    case NO_VFS_NO_TABLE:
        return "its SQLite cannot load extensions, or is older than 3.32";
    case NO_VFS_OTHER_VFS:
        return "it has a VFS of its own";
    case NO_VFS_NO_LIBRARY:
        return "libmarmot.so could not be loaded from the directory of "
               "libmarmot-preload.so";
    case NO_VFS_TOO_OLD:
        return "its shared SQLite is older than 3.32";
    case NO_VFS_SUPERVISED:
        return "it is static or pure Go, or does not load the library";
    default:
        return "";
    }
}

/* ---- memory -------------------------------------------------------------- */

/* Returns the readable segment with `flags` that has all `len` bytes, or NULL.
 */
static const Elf64_Phdr *segment_of(const struct module *m, uintptr_t address,
                                    size_t len, unsigned flags)
{
    flags |= PF_R;
    for (unsigned i = 0; i < m->count; i++) {
        const Elf64_Phdr *s = &m->segments[i];
        uintptr_t offset = address - (m->bias + s->p_vaddr);

        if (s->p_type == PT_LOAD && (s->p_flags & flags) == flags &&
            offset < s->p_filesz && len <= s->p_filesz - offset) {
            return s;
        }
    }
    return NULL;
}

static const void *memory_at(const struct module *m, uintptr_t address)
{
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the module has the address. */
    return (const void *)(address + m->shift);
}

static uintptr_t align(uintptr_t address)
{
    return (address + WORD - 1) & ~(WORD - 1);
}

bool module_has_code(const struct module *m, uintptr_t address)
{
    return address != 0 && segment_of(m, address, 1, PF_X) != NULL;
}

/* ---- the VFS ------------------------------------------------------------- */

static bool has_name(const struct module *m, const sqlite3_vfs *vfs,
                     const char *name, size_t size)
{
    uintptr_t address = (uintptr_t)vfs->zName;
    bool same = segment_of(m, address, size, 0) != NULL;

    for (size_t i = 0; same && i < size; i++) {
        same = ((const volatile char *)memory_at(m, address))[i] == name[i];
    }
    return same;
}

/* SQLite's own VFSs form an array, and share their methods. */
static bool is_unix(const struct module *m, const sqlite3_vfs vfs[2])
{
    return vfs[0].iVersion == 3 && vfs[1].iVersion == 3 &&
           vfs[0].szOsFile == vfs[1].szOsFile && vfs[0].szOsFile >= 64 &&
           vfs[0].xOpen == vfs[1].xOpen && vfs[0].xAccess == vfs[1].xAccess &&
           module_has_code(m, (uintptr_t)vfs->xOpen) &&
           module_has_code(m, (uintptr_t)vfs->xAccess) &&
           has_name(m, vfs, "unix", sizeof "unix") &&
           has_name(m, vfs + 1, "unix-none", sizeof "unix-none");
}

/* The loader makes the start of a writable segment read-only. Returns where the
 * rest begins. */
static uintptr_t writable_from(const struct module *m, const Elf64_Phdr *data)
{
    uintptr_t first = data->p_vaddr;

    for (unsigned i = 0; i < m->count; i++) {
        const Elf64_Phdr *s = &m->segments[i];

        if (s->p_type == PT_GNU_RELRO && first - s->p_vaddr < s->p_memsz) {
            first = s->p_vaddr + s->p_memsz;
        }
    }
    return m->bias + first;
}

uintptr_t sqlite_search_vfs(const struct module *m)
{
    uintptr_t found = 0;
    unsigned matches = 0;

    for (unsigned i = 0; i < m->count; i++) {
        const Elf64_Phdr *s = &m->segments[i];
        uintptr_t start = m->bias + s->p_vaddr, offset;

        if (s->p_type != PT_LOAD || (~s->p_flags & (PF_R | PF_W)) != 0 ||
            s->p_filesz < 2 * sizeof(sqlite3_vfs)) {
            continue;
        }
        for (offset = align(writable_from(m, s)) - start;
             offset <= s->p_filesz - 2 * sizeof(sqlite3_vfs); offset += WORD) {
            if (is_unix(m, memory_at(m, start + offset))) {
                found = start + offset;
                matches++;
            }
        }
    }
    return matches == 1 ? found : 0;
}

/* ---- the table ----------------------------------------------------------- */

/* Build options can empty these slots. */
#define OPTIONAL(name) [SLOT(name)] = true
// clang-format off
static const bool is_optional[SLOTS] = {
    OPTIONAL(aggregate_count), OPTIONAL(bind_text16), OPTIONAL(bind_zeroblob),
    OPTIONAL(blob_bytes), OPTIONAL(blob_close), OPTIONAL(blob_open),
    OPTIONAL(blob_read), OPTIONAL(blob_reopen), OPTIONAL(blob_write),
    OPTIONAL(collation_needed16), OPTIONAL(column_database_name),
    OPTIONAL(column_database_name16), OPTIONAL(column_decltype),
    OPTIONAL(column_decltype16), OPTIONAL(column_name16),
    OPTIONAL(column_origin_name), OPTIONAL(column_origin_name16),
    OPTIONAL(column_table_name), OPTIONAL(column_table_name16),
    OPTIONAL(column_text16), OPTIONAL(compileoption_get),
    OPTIONAL(compileoption_used), OPTIONAL(complete), OPTIONAL(complete16),
    OPTIONAL(create_collation16), OPTIONAL(create_function16),
    OPTIONAL(create_module), OPTIONAL(create_module_v2), OPTIONAL(declare_vtab),
    OPTIONAL(drop_modules), OPTIONAL(enable_shared_cache), OPTIONAL(errmsg16),
    OPTIONAL(expired), OPTIONAL(free_table), OPTIONAL(get_table),
    OPTIONAL(mutex_alloc), OPTIONAL(mutex_enter), OPTIONAL(mutex_free),
    OPTIONAL(mutex_leave), OPTIONAL(mutex_try), OPTIONAL(normalized_sql),
    OPTIONAL(open16), OPTIONAL(prepare16), OPTIONAL(prepare16_v2),
    OPTIONAL(prepare16_v3), OPTIONAL(profile), OPTIONAL(progress_handler),
    OPTIONAL(result_error16), OPTIONAL(result_text16),
    OPTIONAL(result_text16be), OPTIONAL(result_text16le),
    OPTIONAL(set_authorizer), OPTIONAL(thread_cleanup), OPTIONAL(trace),
    OPTIONAL(trace_v2), OPTIONAL(transfer_bindings), OPTIONAL(unlock_notify),
    OPTIONAL(value_text16), OPTIONAL(value_text16be), OPTIONAL(value_text16le),
    OPTIONAL(vtab_collation), OPTIONAL(vtab_config), OPTIONAL(vtab_on_conflict),
};
// clang-format on

static uint32_t word_at(const uint8_t *bytes)
{
    return bytes[0] | (uint32_t)bytes[1] << 8 | (uint32_t)bytes[2] << 16 |
           (uint32_t)bytes[3] << 24;
}

/* Returns the constant that the code at `at` loads as its result, or 0. */
static uint32_t loaded_constant(unsigned machine, const uint8_t *at)
{
    constexpr uint32_t IMMEDIATE = 0xffff << 5;
    uint32_t low = word_at(at), high = word_at(at + 4);

    if (machine == EM_X86_64) { /* mov eax, N */
        return at[0] == 0xb8 ? word_at(at + 1) : 0;
    }
    /* movz w0, LOW; movk w0, HIGH, lsl 16 */
    return machine == EM_AARCH64 && (low & ~IMMEDIATE) == 0x52800000 &&
                   (high & ~IMMEDIATE) == 0x72a00000
               ? (low & IMMEDIATE) >> 5 | (high & IMMEDIATE) << 11
               : 0;
}

/* Other arrays of code addresses, such as those of switch statements, can have
 * the table's shape. None of them leads to sqlite3_libversion_number(). */
static bool returns_version(const struct module *m, uintptr_t function)
{
    size_t step = m->machine == EM_AARCH64 ? 4 : 1;

    if (segment_of(m, function, PROLOGUE_BYTES + 8, PF_X) == NULL) {
        return false;
    }
    for (size_t i = 0; i <= PROLOGUE_BYTES; i += step) {
        uint32_t value =
            loaded_constant(m->machine, memory_at(m, function + i));

        if (value >= VERSION_MIN && value <= VERSION_MAX) {
            return true;
        }
    }
    return false;
}

/* A function that the loader has bound to another SQLite rules the table out.
 */
static bool is_table(const struct module *m, const uintptr_t *slots)
{
    if (slots[SLOT(global_recover)] != 0) { /* SQLite has removed it. */
        return false;
    }
    for (size_t i = 0; i < SLOTS; i++) {
        bool fits = slots[i] == 0 ? is_optional[i] || i == SLOT(global_recover)
                                  : module_has_code(m, slots[i]) ||
                                        (slots[i] >= m->interposer &&
                                         slots[i] < m->interposer_end);

        if (!fits) {
            return false;
        }
    }
    return returns_version(m, slots[SLOT(libversion_number)]);
}

uintptr_t sqlite_search_table(const struct module *m, uintptr_t vfs)
{
    uintptr_t near =
        (uintptr_t)((const sqlite3_vfs *)memory_at(m, vfs))->pAppData;
    const Elf64_Phdr *s = segment_of(m, near, 1, 0);
    uintptr_t start, before, after, found = 0;
    unsigned matches = 0;

    if (s == NULL) {
        return 0;
    }
    start = m->bias + s->p_vaddr;
    before = near - start < DISTANCE_MAX ? near - start : DISTANCE_MAX;
    after = s->p_filesz - (near - start);
    after = after < DISTANCE_MAX ? after : DISTANCE_MAX;
    for (uintptr_t at = align(near - before); at + SLOTS * WORD <= near + after;
         at += WORD) {
        if (is_table(m, memory_at(m, at))) {
            found = at;
            matches++;
        }
    }
    return matches == 1 ? found : 0;
}
