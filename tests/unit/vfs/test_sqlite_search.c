/* The search accepts an SQLite, and no module that only resembles one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <dlfcn.h>
#include <errno.h>

#include "base/err.h"
#include "tests/search/model.h"
#include "vfs/search/elf_image.h"

static struct model m;

static int setup(void **state)
{
    (void)state;
    model_init(&m, EM_X86_64);
    return 0;
}

static enum no_vfs_reason search(void)
{
    struct elf_image image;
    uintptr_t vfs, table;

    assert_int_equal(elf_image_init(&image, &m, sizeof m), 0);
    vfs = sqlite_search_vfs(&image.module);
    table = vfs != 0 ? sqlite_search_table(&image.module, vfs) : 0;
    elf_image_close(&image);
    assert_true(vfs == 0 || vfs == MODEL_AT(vfs));
    assert_true(table == 0 || table == MODEL_AT(tables));
    return vfs == 0     ? NO_VFS_NOT_FOUND
           : table == 0 ? NO_VFS_NO_TABLE
                        : NO_VFS_NONE;
}

static void expect_and_reset(enum no_vfs_reason reason)
{
    assert_int_equal(search(), reason);
    model_init(&m, m.header.e_machine);
}

static void versions_from_3_32_on_are_found_on_both_processors(void **state)
{
    (void)state;
    for (int i = 0; i < 2; i++) {
        model_init(&m, i == 0 ? EM_X86_64 : EM_AARCH64);
        model_set_version(&m, 3032000);
        expect_and_reset(NO_VFS_NONE);
        model_set_version(&m, 3999999);
        expect_and_reset(NO_VFS_NONE);
        model_set_version(&m, 3031001);
        expect_and_reset(NO_VFS_NO_TABLE);
        model_set_version(&m, 4000000);
        expect_and_reset(NO_VFS_NO_TABLE);
    }
}

static void an_array_of_code_addresses_is_no_table(void **state)
{
    (void)state;
    m.tables[0][MODEL_SLOT(libversion_number)] = MODEL_AT(code);
    expect_and_reset(NO_VFS_NO_TABLE);
    m.tables[0][MODEL_SLOT(global_recover)] = MODEL_AT(code);
    expect_and_reset(NO_VFS_NO_TABLE);
}

static void only_the_slots_of_build_options_may_be_empty(void **state)
{
    (void)state;
    m.tables[0][MODEL_SLOT(trace_v2)] = m.tables[0][MODEL_SLOT(open16)] = 0;
    expect_and_reset(NO_VFS_NONE);
    m.tables[0][MODEL_SLOT(vfs_find)] = 0;
    expect_and_reset(NO_VFS_NO_TABLE);
}

static void a_table_with_a_function_of_another_module_is_refused(void **state)
{
    (void)state;
    m.tables[0][MODEL_SLOT(step)] = 1 << 30;
    expect_and_reset(NO_VFS_NO_TABLE);
    m.tables[0][MODEL_SLOT(step)] = MODEL_AT(finder);
    expect_and_reset(NO_VFS_NO_TABLE);
}

static void a_module_with_two_candidates_is_refused(void **state)
{
    (void)state;
    memcpy(m.tables[1], m.tables[0], sizeof m.tables[0]);
    m.tables[1][0] = MODEL_AT(code);
    expect_and_reset(NO_VFS_NO_TABLE);
    memcpy(m.vfs + 2, m.vfs, 2 * sizeof *m.vfs);
    expect_and_reset(NO_VFS_NOT_FOUND);
}

static void a_vfs_that_only_has_the_name_is_refused(void **state)
{
    (void)state;
    m.vfs[1] = (sqlite3_vfs){0};
    expect_and_reset(NO_VFS_NOT_FOUND);
    model_point(&m.vfs[1].xOpen, MODEL_AT(code) + 16);
    expect_and_reset(NO_VFS_NOT_FOUND);
    m.names[0][4] = 'x';
    expect_and_reset(NO_VFS_NOT_FOUND);
    model_point(&m.vfs[0].zName, sizeof m - 2);
    expect_and_reset(NO_VFS_NOT_FOUND);
}

static void a_vfs_that_cannot_be_changed_is_refused(void **state)
{
    (void)state;
    m.segments[MODEL_RELRO].p_memsz += 2 * sizeof *m.vfs;
    expect_and_reset(NO_VFS_NOT_FOUND);
    m.segments[MODEL_DATA].p_flags = PF_R;
    expect_and_reset(NO_VFS_NOT_FOUND);
}

static void code_that_cannot_be_read_is_not_read(void **state)
{
    (void)state;
    m.segments[MODEL_CODE].p_flags = PF_X;
    expect_and_reset(NO_VFS_NOT_FOUND);
}

static void a_truncated_file_is_corrupt(void **state)
{
    struct elf_image image;

    (void)state;
    for (size_t len = 0; len < sizeof m; len += 7) {
        assert_int_equal(elf_image_init(&image, &m, len), ERR_CORRUPT);
    }
}

static void the_file_of_a_real_sqlite_is_recognized(void **state)
{
    enum no_vfs_reason reason;
    Dl_info info;

    (void)state;
    assert_true(dladdr(sqlite3_libversion(), &info));
    assert_int_equal(elf_image_search(info.dli_fname, &reason), 0);
    assert_int_equal(reason, NO_VFS_NONE);
    assert_int_equal(elf_image_search("/proc/self/exe", &reason), 0);
    assert_int_equal(reason, NO_VFS_NOT_FOUND);
    assert_int_equal(elf_image_search("/no/such/file", &reason), -ENOENT);
}

#define TEST(name) cmocka_unit_test_setup(name, setup)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(versions_from_3_32_on_are_found_on_both_processors),
        TEST(an_array_of_code_addresses_is_no_table),
        TEST(only_the_slots_of_build_options_may_be_empty),
        TEST(a_table_with_a_function_of_another_module_is_refused),
        TEST(a_module_with_two_candidates_is_refused),
        TEST(a_vfs_that_only_has_the_name_is_refused),
        TEST(a_vfs_that_cannot_be_changed_is_refused),
        TEST(code_that_cannot_be_read_is_not_read),
        TEST(a_truncated_file_is_corrupt),
        TEST(the_file_of_a_real_sqlite_is_recognized),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
