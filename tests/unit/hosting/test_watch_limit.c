/* A mirror whose user has few inotify watches. The process enters a user
 * namespace, which has its own limit. */
#include "tests/unit/hosting/hosts.h"

#include <sched.h>
#include <sys/inotify.h>

#define LIMIT 40

static bool has_own_limit;

static bool write_file(const char *path, const char *text)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    bool written = write(fd, text, strlen(text)) == (ssize_t)strlen(text);

    close(fd);
    return written;
}

static bool enter_namespace(void)
{
    char user[32], group[32], limit[16];

    snprintf(user, sizeof user, "0 %u 1", geteuid());
    snprintf(group, sizeof group, "0 %u 1", getegid());
    snprintf(limit, sizeof limit, "%d", LIMIT);
    return unshare(CLONE_NEWUSER) == 0 &&
           write_file("/proc/self/setgroups", "deny") &&
           write_file("/proc/self/uid_map", user) &&
           write_file("/proc/self/gid_map", group) &&
           write_file("/proc/sys/user/max_inotify_watches", limit);
}

/* Takes up to `most` watches as another process would, and returns how many. */
static int take_watches(int fd, int most)
{
    char path[16];
    int count = 0;

    for (; count < most; count++) {
        snprintf(path, sizeof path, "a/%d", count + 1);
        if (inotify_add_watch(fd, path, IN_DELETE_SELF) < 0) {
            break;
        }
    }
    return count;
}

static int count_free_watches(void)
{
    int fd = inotify_init1(IN_CLOEXEC), count = take_watches(fd, LIMIT);

    close(fd);
    return count;
}

static void make_directories(void)
{
    if (!has_own_limit) {
        skip();
    }
    halt(b);
    halt(c);
    sh("cd a && mkdir $(seq 60)");
}

static void a_mirror_leaves_a_quarter_of_the_watches(void **state)
{
    (void)state;
    make_directories();
    start(a);
    pass(11000);
    assert_int_equal(count_free_watches(), LIMIT / 4);
    assert_non_null(strstr(a->report.lagging, "max_user_watches"));

    sh("for d in a/[0-9]*; do : >$d/x; done");
    stop(a);
    halt(a);
    boot(b);
    start(b);
    sh("test $(ls b/*/x | wc -l) = 60");
    sh("cd b && rm -r $(seq 10 60)");
    pass(11000);
    assert_string_equal(b->report.lagging, "");
}

static void a_mirror_returns_watches_if_none_are_left(void **state)
{
    int other;

    (void)state;
    make_directories();
    other = inotify_init1(IN_CLOEXEC);
    assert_int_equal(take_watches(other, LIMIT / 2), LIMIT / 2);
    start(a);
    for (int scans = 0; scans < 2; scans++) {
        pass(11000);
        assert_int_equal(count_free_watches(), LIMIT / 4);
    }
    close(other);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_mirror_leaves_a_quarter_of_the_watches),
        TEST(a_mirror_returns_watches_if_none_are_left),
    };

    has_own_limit = enter_namespace();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
