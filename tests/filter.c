/* Every cmocka program links this file. If $MARMOT_TEST is set, the program
 * runs only the tests that match it. The wildcards are * and ?. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

__attribute__((constructor)) static void select_tests(void)
{
    cmocka_set_test_filter(getenv("MARMOT_TEST"));
}
