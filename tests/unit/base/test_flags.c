/* Whole names, once each, and numbers that are numbers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/flags.h"

#define WORDS_MAX 16

static const struct option known[] = {
    {"node", required_argument, NULL, 'n'},
    {"node-id", required_argument, NULL, 'i'},
    {"add", required_argument, NULL, 'a'},
    {"cleanup", optional_argument, NULL, 'c'},
    {"help", no_argument, NULL, 'h'},
    {"h", no_argument, NULL, 'h'},
    {NULL, 0, NULL, 0},
};

struct line {
    char words[256], *argv[WORDS_MAX + 2], found[256], why[256];
    int argc;
};

/* What flags_next() says of these words: "i=1 c", then the rest. */
static const char *read_line(struct line *l, const char *words, bool in_order)
{
    static const int repeatable[] = {'a', 0};
    struct flags f = {
        .known = known, .repeatable = repeatable, .in_order = in_order};
    char *rest = l->words, *word;
    int flag;

    snprintf(l->words, sizeof l->words, "%s", words);
    l->found[0] = l->why[0] = '\0';
    l->argv[0] = (char *)"marmot";
    l->argc = 1;
    while ((word = strsep(&rest, " ")) != NULL) {
        assert_true(l->argc <= WORDS_MAX);
        l->argv[l->argc++] = word;
    }
    l->argv[l->argc] = NULL;
    while ((flag = flags_next(&f, l->argc, l->argv, l->why, sizeof l->why)) >=
           0) {
        size_t len = strlen(l->found);
        snprintf(l->found + len, sizeof l->found - len, "%c%s%s ", flag,
                 optarg == NULL ? "" : "=", optarg == NULL ? "" : optarg);
    }
    return flag == FLAG_WRONG ? l->why : l->found;
}

static void assert_reads(const char *words, const char *expected)
{
    struct line l;

    assert_string_equal(read_line(&l, words, false), expected);
}

static void assert_wrong(const char *words, const char *expected)
{
    struct line l;

    read_line(&l, words, false);
    assert_string_equal(l.why, expected);
}

static void flags_come_in_four_forms(void **state)
{
    (void)state;
    assert_reads("-node-id 1 --node 2", "i=1 n=2 ");
    assert_reads("--node-id=1 -node=2", "i=1 n=2 ");
    assert_reads("-cleanup", "c ");
    assert_reads("--cleanup=false", "c=false ");
    assert_reads("-node -cleanup -h", "n=-cleanup h ");
}

static void a_name_is_whole(void **state)
{
    (void)state;
    assert_wrong("-c", "unknown flag -c; see marmot -help");
    assert_wrong("--clean=true", "unknown flag --clean=true; see marmot -help");
    assert_wrong("-node-i 1", "unknown flag -node-i; see marmot -help");
    assert_wrong("-node-i=1", "unknown flag -node-i=1; see marmot -help");
    assert_wrong("-no 1", "unknown flag -no; see marmot -help");
    assert_wrong("-colour", "unknown flag -colour; see marmot -help");
    assert_wrong("-help=1", "unknown flag -help=1; see marmot -help");
    assert_wrong("-node", "-node needs a value; see marmot -help");
}

static void a_flag_is_given_once_unless_it_repeats(void **state)
{
    (void)state;
    assert_wrong("-node 1 -node=1", "-node=1 is given twice; see marmot -help");
    assert_wrong("-help -h", "-h is given twice; see marmot -help");
    assert_reads("-add 1 -add 2 -add=3", "a=1 a=2 a=3 ");
}

static void other_words_are_left(void **state)
{
    struct line l;

    (void)state;
    assert_string_equal(read_line(&l, "one -node 1 two", false), "n=1 ");
    assert_int_equal(optind, 3);
    assert_string_equal(l.argv[3], "one");
    assert_string_equal(read_line(&l, "-node 1 two -no", true), "n=1 ");
    assert_int_equal(optind, 3);
    assert_string_equal(l.argv[3], "two");
}

static void a_number_has_digits_alone(void **state)
{
    static const char *const none[] = {"",
                                       "+1",
                                       "-0",
                                       " 1",
                                       "1 ",
                                       "1\r",
                                       "0x1",
                                       "1K",
                                       "1.0",
                                       "1e1",
                                       "one",
                                       "\n",
                                       " -18446744073709551615"};
    uint64_t n = 7;

    (void)state;
    for (size_t i = 0; i < sizeof none / sizeof *none; i++) {
        assert_false(flags_number(none[i], 0, UINT64_MAX, &n));
    }
    assert_false(flags_number("18446744073709551616", 0, UINT64_MAX, &n));
    assert_false(flags_number("4", 5, 6, &n));
    assert_false(flags_number("7", 5, 6, &n));
    assert_int_equal(n, 7);
    assert_true(flags_number("18446744073709551615", 0, UINT64_MAX, &n));
    assert_true(n == UINT64_MAX);
    assert_true(flags_number("05", 5, 6, &n));
    assert_int_equal(n, 5);
}

static uint64_t size(const char *text)
{
    uint64_t n = 7;

    return flags_size(text, 0, UINT64_MAX, &n) ? n : UINT64_MAX;
}

static void sizes_take_binary_and_decimal_units(void **state)
{
    static const char *const wrong[] = {
        "",    "M",    "1.5",       "1.M",        ".5M",   "-1M",   "1MiX",
        "1M2", "1M1K", "16777216T", "1.1234567G", "1Mbit", "10Mb/s"};
    uint64_t n;

    (void)state;
    assert_int_equal(size("4096"), 4096);
    assert_int_equal(size("16MiB"), 16 << 20);
    assert_int_equal(size("16 mib"), 16 << 20);
    assert_int_equal(size("1G"), 1 << 30);
    assert_int_equal(size("1.5Gi"), 3 << 29);
    assert_int_equal(size("10MB/s"), 10000000);
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        assert_int_equal(size(wrong[i]), UINT64_MAX);
    }
    assert_false(flags_size("1K", 1025, 4096, &n));
    assert_false(flags_size("5K", 1025, 4096, &n));
}

static uint64_t seconds(const char *text)
{
    uint64_t n = 7;

    return flags_duration(text, 1000, 1, 86400, &n) ? n : 0;
}

static void durations_are_whole_multiples_of_the_flag_s_unit(void **state)
{
    static const char *const wrong[] = {"",    "s",   "1500ms", "0s",  "2d",
                                        "1h5", "1x",  " 1s",    "1s ", "1.5",
                                        "3M",  "3 M", "1M15s"};

    (void)state;
    assert_int_equal(seconds("20"), 20);
    assert_int_equal(seconds("20s"), 20);
    assert_int_equal(seconds("2000ms"), 2);
    assert_int_equal(seconds("1.5 min"), 90);
    assert_int_equal(seconds("1h30m"), 5400);
    assert_int_equal(seconds("1h 30m"), 5400);
    assert_int_equal(seconds("1d"), 86400);
    assert_int_equal(seconds("2 HRS 3MIN 1000MS"), 7381);
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        assert_int_equal(seconds(wrong[i]), 0);
    }
}

static void a_switch_has_the_usual_words(void **state)
{
    static const char *const on[] = {"1", "true", "True", "YES", "on"};
    static const char *const off[] = {"0", "false", "FALSE", "no", "Off"};
    static const char *const wrong[] = {"", "2", "tru", "truer", "no|yes"};

    (void)state;
    for (size_t i = 0; i < sizeof on / sizeof *on; i++) {
        assert_int_equal(flags_switch(on[i]), 1);
        assert_int_equal(flags_switch(off[i]), 0);
        assert_int_equal(flags_switch(wrong[i]), -1);
    }
}

static void a_list_loses_only_the_blanks_around_its_commas(void **state)
{
    char list[] = " a ,\tb c,, d ";

    (void)state;
    flags_trim_list(list);
    assert_string_equal(list, "a,b c,,d");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(flags_come_in_four_forms),
        cmocka_unit_test(a_name_is_whole),
        cmocka_unit_test(a_flag_is_given_once_unless_it_repeats),
        cmocka_unit_test(sizes_take_binary_and_decimal_units),
        cmocka_unit_test(durations_are_whole_multiples_of_the_flag_s_unit),
        cmocka_unit_test(a_list_loses_only_the_blanks_around_its_commas),
        cmocka_unit_test(a_switch_has_the_usual_words),
        cmocka_unit_test(other_words_are_left),
        cmocka_unit_test(a_number_has_digits_alone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
