/* Patches of pages, there and back. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/err.h"
#include "wire/page.h"
#include "wire/page_patch.h"

static uint8_t before[PAGE_SIZE_MAX], image[PAGE_SIZE_MAX], back[PAGE_SIZE_MAX];

static uint32_t below(uint32_t n)
{
    static uint64_t x = 1;

    x = x * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(x >> 33) % n;
}

static void noise(uint8_t *bytes, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        bytes[i] = (uint8_t)below(256);
    }
}

/* Returns the length of the patch, which must give `image` if there is one. */
static size_t round_trip(uint32_t size)
{
    uint8_t *patch = test_malloc(page_patch_max(size));
    size_t len = page_patch_encode(before, image, size, patch);

    if (len > 0) {
        memcpy(back, before, size);
        assert_int_equal(page_patch_apply(patch, len, back, size), 0);
        assert_memory_equal(back, image, size);
    }
    test_free(patch);
    return len;
}

/* Overwrites, inserts or deletes a few bytes, often at an end of the page. */
static void edit(uint32_t size)
{
    uint32_t len = 1 + below(12), last = size - len;
    uint32_t at = below(4) == 0 ? below(2) * last : below(last);

    switch (below(3)) {
    case 0:
        memmove(image + at, image + at + len, last - at);
        return;
    case 1:
        memmove(image + at + len, image + at, last - at);
        break;
    default:
        break;
    }
    noise(image + at, len);
}

static void random_edits_come_back_exactly(void **state)
{
    (void)state;
    for (uint32_t size = PAGE_SIZE_MIN; size <= PAGE_SIZE_MAX; size *= 2) {
        unsigned patched = 0;

        noise(before, size);
        memset(before + size / 4, 0, size / 2);
        for (unsigned i = 0; i < 1000; i++) {
            memcpy(image, before, size);
            for (unsigned n = below(5); n > 0; n--) {
                edit(size);
            }
            patched += round_trip(size) > 0;
        }
        assert_in_range(patched, 300, 999);
    }
}

static void moved_cell_pointers_are_not_in_the_patch(void **state)
{
    (void)state;
    noise(before, 4096);
    memset(before + 600, 0, 400);
    for (int deletes = 0; deletes <= 1; deletes++) {
        memcpy(image, before, 4096);
        if (deletes) {
            memmove(image + 20, image + 22, 580);
        } else {
            memmove(image + 22, image + 20, 580);
            noise(image + 20, 2);
            noise(image + 987, 13);
        }
        assert_in_range(round_trip(4096), 1, 48);
    }
}

static void a_rewritten_page_has_no_patch(void **state)
{
    (void)state;
    noise(before, 4096);
    noise(image, 4096);
    assert_int_equal(round_trip(4096), 0);
}

static void a_patch_must_give_exactly_one_page(void **state)
{
    static const struct {
        uint8_t bytes[12];
        size_t len;
        int code;
    } cases[] = {
        {{0, 0, 0, 0, 0, 1}, 6, 0},
        {{1, 0, 1, 0, 255, 0, 7, 7}, 8, 0},
        {{0, 0, 0, 0, 0, 1}, 5, ERR_CORRUPT},
        {{0, 0, 0, 0, 0, 1}, 7, ERR_CORRUPT},
        {{0, 0, 0, 0, 255, 0}, 6, ERR_CORRUPT},
        {{0, 0, 1, 0, 0, 1}, 6, ERR_CORRUPT},
        {{1, 0, 0, 0, 0, 1, 7, 7}, 8, ERR_CORRUPT},
        {{1, 0, 1, 0, 255, 0, 7}, 7, ERR_CORRUPT},
        {{0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 1, 0}, 12, ERR_CORRUPT},
        {{255, 255, 255, 255, 255, 255}, 6, ERR_CORRUPT},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_int_equal(
            page_patch_apply(cases[i].bytes, cases[i].len, back, 512),
            cases[i].code);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_edits_come_back_exactly),
        cmocka_unit_test(moved_cell_pointers_are_not_in_the_patch),
        cmocka_unit_test(a_rewritten_page_has_no_patch),
        cmocka_unit_test(a_patch_must_give_exactly_one_page),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
