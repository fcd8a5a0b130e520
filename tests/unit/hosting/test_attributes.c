/* Owners, modes and hard links on the next host, what a mirror that runs as
 * root refuses, and mounts. Most tests need root, and have their own mounts. */
#include "tests/unit/hosting/hosts.h"

#include <sched.h>
#include <sys/xattr.h>

#define LIST(host) \
    "\"$(cd " host " && find . -printf '%p %m %U %G\\n' | sort)\""
#define SAME_ATTRIBUTES "test " LIST("a") " = " LIST("b")

static bool has_own_mounts;

static void need_root(void)
{
    if (!has_own_mounts) {
        skip();
    }
}

static void a_new_standby_gets_all_owners_and_modes(void **state)
{
    (void)state;
    need_root();
    sh("rmdir b && cd a && mkdir -m 2750 d && touch d/x && ln -s x d/link && "
       "chown -hR 64990:64991 . && chmod 555 .");
    start(a);
    pass(2000);
    sh(SAME_ATTRIBUTES);
    change("chown 64992 a && chmod 1777 a && chgrp 0 b/d");
    sh(SAME_ATTRIBUTES);
    assert_string_equal(b->report.skipped, "");
}

static void an_ordinary_user_gets_groups_and_read_only_directories(void **state)
{
    (void)state;
    start(a);
    change(
        "cd a && chgrp $(id -G | awk '{print $NF}') . && chmod 2750 . && "
        "mkdir d && touch d/x d/y && chmod 555 d");
    sh(SAME_ATTRIBUTES);
    change("cd a && chmod u+w d && mv d/y d/z && chmod u-w d && echo 1 >d/x");
    sh(SAME "a b && " SAME_ATTRIBUTES);
    assert_string_equal(b->report.skipped, "");
}

static void a_change_reaches_every_hard_link(void **state)
{
    (void)state;
    start(a);
    change("mkdir a/d && echo 1 >a/x && ln a/x a/d/y && ln a/x a/z");
    change("echo 2 >>a/x");
    sh(SAME "a b");
    change("echo 3 >>a/z && rm a/z");
    sh(SAME "a b && ln a/x outside && echo 4 >>outside");
    stop(a);
    start(b);
    sh(SAME "a b");
    change("chmod 600 b/x");
    sh("test $(stat -c %a a/x) = 600 -a $(stat -c %a a/d/y) != 600");
    change("echo 5 >b/d/y");
    sh(SAME "a b && test ! -e a" SAVED);
}

/* The number of entries is forged, because creating them would take long. */
static void a_stop_finds_a_change_through_an_outside_link(void **state)
{
    (void)state;
    start(a);
    change("echo 1 >a/x");
    run_sql("app.db.files", "UPDATE commits SET entries = 499000");
    change("ln a/x outside && echo 2 >>outside && rm outside");
    stop(a);
    start(b);
    sh(SAME "a b && grep -q 2 b/x");
}

static void count_call(void *calls)
{
    ++*(int *)calls;
}

/* The mirror knows only the link of "x", and "0" is the only one of the three
 * files in the first batch of a sweep. */
static void write_through_links(const char *word)
{
    char command[160];

    snprintf(command, sizeof command,
             "ln a/0 0 && ln a/y y && echo %s | tee 0 x >y && rm 0 y", word);
    change(command);
    sh("! cmp -s a/0 b/0 && ! cmp -s a/x b/x && ! cmp -s a/y b/y");
}

static void only_a_switchover_leaves_files_unexamined(void **state)
{
    int examined = 0;

    (void)state;
    halt(c);
    start(a);
    change("cd a && seq 7000 | xargs touch && touch 0 x y && ln x ../x");

    write_through_links("stop");
    stop(a);
    enter(b, MIRROR_STANDBY);
    sh("grep -q stop b/y");

    start(a);
    write_through_links("back");
    hand_over(a);
    start(a);
    pass(2000);
    sh("grep -q back b/y");

    write_through_links("away");
    a->options.on_progress = b->options.on_progress = count_call;
    a->options.arg = b->options.arg = &examined;
    hand_over(a);
    start(b);
    assert_in_range(examined, 1, 6999);
    sh("grep -q away b/0 && grep -q away b/x");
    step(a);
    assert_true(a->report.ready);
    pass(5000);
    sh("cmp a/y b/y && grep -q away a" SAVED "/*/y");
    says(a->report.saved, "lacks: y");
}

/* Lets the hosts take turns, each with its own /etc/passwd. */
static void pass_with_users(const char *on_a, const char *on_b)
{
    for (int i = 0; i < 2; i++) {
        FILE *file = fopen("passwd", "w");

        fprintf(file, "root:x:0:0::/:\n%s", i == 0 ? on_a : on_b);
        fclose(file);
        a->paused = i != 0;
        b->paused = i == 0;
        pass(4000);
    }
}

static void owners_are_matched_by_name(void **state)
{
    (void)state;
    need_root();
    start(a);
    sh("touch passwd a/x && chown 901 a/x && mount --bind passwd /etc/passwd");
    pass_with_users("shop:x:901:1::/:\n", "");
    says(b->report.skipped, "b/x has an owner or a group that this host lacks");
    assert_true(b->report.ready);
    pass_with_users("shop:x:901:1::/:\n", "shop:x:902:1::/:\n");
    sh("umount /etc/passwd && test $(stat -c %u b/x) = 902");
    assert_string_equal(b->report.skipped, "");
}

static void a_standby_reports_an_owner_that_it_cannot_give(void **state)
{
    (void)state;
    need_root();
    sh("touch a/x && chown -R 64990:64990 . && chown 0 a/x");
    become_ordinary();
    start(a);
    pass(2000);
    says(b->report.skipped, "b/x cannot get the owner and group");
    assert_string_equal(a->report.skipped, "");
    assert_int_equal(seteuid(0), 0);
    assert_int_equal(chown("b/x", 0, USER), 0);
    assert_int_equal(seteuid(USER), 0);
    pass(4000);
    assert_string_equal(b->report.skipped, "");
}

static void a_directory_that_cannot_be_changed_is_copied_again(void **state)
{
    (void)state;
    need_root();
    sh("mkdir -p a/d/e a/gone a/closed && touch a/d/x a/d/e/y a/gone/x "
       "a/closed/x && chown -R 64990:64990 . && cp -a a/* b && mkdir b/own && "
       "touch b/own/x");
    become_ordinary();
    start(a);
    pass(2000);
    assert_int_equal(seteuid(0), 0);
    assert_int_equal(chown("b/d", 0, 0) | chown("b/d/e", 0, 0) |
                         chown("b/gone", 0, 0) | chmod("b/closed", 0),
                     0);
    assert_int_equal(seteuid(USER), 0);
    change("echo 1 | tee a/d/e/y >a/closed/x && rm -r a/gone");
    assert_true(b->report.ready);
    stop(a);
    start(b);
    sh(SAME "-x '.marmot-saved-*' a b && test -e b/.marmot-saved-*/e/y");
    says(b->report.saved, "b" SAVED " has files");
    sh("test -e b" SAVED "/marmot-saved-*/e/y");
}

static void a_standby_reports_a_missing_access_control_list(void **state)
{
    /* u::rw-,u:1:r--,g::r--,m::r--,o::r-- */
    static const uint32_t acl[] = {2,   0x60001, ~0u, 0x40002, 1,  0x40004,
                                   ~0u, 0x40010, ~0u, 0x40020, ~0u};

    (void)state;
    sh("touch a/x");
    if (setxattr("a/x", "system.posix_acl_access", acl, sizeof acl, 0) != 0) {
        skip();
    }
    start(a);
    pass(2000);
    says(b->report.skipped, "b/x lacks the access control list");
    assert_int_equal(
        setxattr("b/x", "system.posix_acl_access", acl, sizeof acl, 0), 0);
    pass(4000);
    assert_string_equal(b->report.skipped, "");
}

static void root_sets_no_set_id_bit_on_a_file(void **state)
{
    (void)state;
    need_root();
    start(a);
    change("touch a/x && chmod 6755 a/x");
    sh("test $(stat -c %a b/x) = 755");
    says(b->report.skipped, "b/x cannot get the mode");
}

static void root_follows_only_links_that_root_has_placed(void **state)
{
    (void)state;
    need_root();
    sh("rmdir b && mkdir elsewhere && ln -s elsewhere b");
    start(a);
    change("touch a/x");
    sh("test -e elsewhere/x && rm b && mkdir other && touch other/own && "
       "ln -s other b && chown 64990 .");
    pass(4000);
    says(b->report.failed, "root does not follow it");
    sh("test $(ls other) = own");
}

static sqlite3_vfs *unix_vfs, moving_vfs;

static void replace_directory_with_link(void)
{
    sh("test -L db || { mv db db.old && ln -s other db; }");
}

static int move_then_resolve(sqlite3_vfs *vfs, const char *name, int size,
                             char *out)
{
    replace_directory_with_link();
    return unix_vfs->xFullPathname(vfs, name, size, out);
}

static int move_then_open(sqlite3_vfs *vfs, const char *name,
                          sqlite3_file *file, int flags, int *out_flags)
{
    replace_directory_with_link();
    return unix_vfs->xOpen(vfs, name, file, flags, out_flags);
}

/* The VFS changes the path after the mirror has checked it. */
static void root_opens_no_database_through_a_late_link(void **state)
{
    (void)state;
    need_root();
    sh("mkdir db other && chown 64990 .");
    snprintf(a->options.files_db, PATH_MAX, "%s/db/app.db.files", folder);
    a->options.vfs = "moving";
    unix_vfs = sqlite3_vfs_find("unix");
    for (int resolved = 0; resolved <= 1; resolved++) {
        moving_vfs = *unix_vfs;
        moving_vfs.zName = a->options.vfs;
        if (resolved) {
            moving_vfs.xOpen = move_then_open;
        } else {
            moving_vfs.xFullPathname = move_then_resolve;
        }
        sqlite3_vfs_register(&moving_vfs, 0);
        boot(a);
        step(a);
        halt(a);
        sqlite3_vfs_unregister(&moving_vfs);
        sh("test -L db -a ! -e other/app.db.files && rm db && mv db.old db");
    }
}

static void an_unmount_deletes_nothing_and_makes_the_host_unfit(void **state)
{
    (void)state;
    need_root();
    sh("mkdir disk && mount --bind disk a");
    start(a);
    change("echo 1 >a/x");
    change("umount -l a && touch a/stray");
    assert_true(a->report.remounted);
    says(a->report.skipped, "was mounted or unmounted");
    stop(a);
    start(b);
    pass(4000);
    assert_false(a->report.ready);
    says(a->report.failed, "was unmounted. Mount it again");
    sh("test $(ls b) = x -a $(ls a) = stray");
    change("mount --bind disk a && touch b/y");
    assert_true(a->report.ready);
    sh(SAME "a b && umount -l a");
}

static void a_restarted_mirror_notices_an_unmount(void **state)
{
    struct mirror_request running;

    (void)state;
    need_root();
    sh("mkdir disk && mount --bind disk a");
    start(a);
    change("echo 1 >a/x");
    running = a->request;
    boot(a);
    a->request = running;
    change("umount a");
    assert_true(a->report.remounted);
    sh("test -e b/x");
}

static void a_mount_that_is_missing_at_the_start_is_reported(void **state)
{
    (void)state;
    need_root();
    sh("mkdir disk && mount --bind disk b");
    start(a);
    change("echo 1 >a/x");
    halt(b);
    sh("umount b");
    boot(b);
    pass(4000);
    assert_false(b->report.ready);
    says(b->report.failed, "is not mounted. Mount it");
    change("test -z $(ls -A b) && mount --bind disk b");
    assert_true(b->report.ready);
    halt(b);
    sh("umount b");
    boot(b);
    change("mkdir b/.marmot-files");
    assert_true(b->report.ready);
    sh(SAME "a b");
}

static void a_second_mount_of_the_same_disk_works(void **state)
{
    (void)state;
    need_root();
    sh("for h in a b; do mkdir $h/m $h.m && mount --bind $h.m $h/m; done");
    start(a);
    change("echo 1 >a/m/x && echo 2 >b/m/own && ln -s x b/m/link");
    sh(SAME "a b && cd b" SAVED " && grep -q 2 */m/own && test -L */m/link");
    change("umount a/m && touch a/y");
    stop(a);
    pass(2000);
    sh("test -e c/m/x && umount b/m");
}

static void another_file_system_is_reported_with_its_remedy(void **state)
{
    (void)state;
    need_root();
    sh("mkdir a/m b/m && mount -t tmpfs none b/m && touch a/m/x");
    start(a);
    pass(4000);
    says(b->report.failed, "add -files-exclude for that mount");
    sh("umount b/m");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_new_standby_gets_all_owners_and_modes),
        cmocka_unit_test_setup_teardown(
            an_ordinary_user_gets_groups_and_read_only_directories,
            set_up_ordinary, tear_down),
        TEST(a_change_reaches_every_hard_link),
        TEST(a_stop_finds_a_change_through_an_outside_link),
        TEST(only_a_switchover_leaves_files_unexamined),
        TEST(owners_are_matched_by_name),
        TEST(a_standby_reports_an_owner_that_it_cannot_give),
        TEST(a_directory_that_cannot_be_changed_is_copied_again),
        TEST(a_standby_reports_a_missing_access_control_list),
        TEST(root_sets_no_set_id_bit_on_a_file),
        TEST(root_follows_only_links_that_root_has_placed),
        TEST(root_opens_no_database_through_a_late_link),
        TEST(an_unmount_deletes_nothing_and_makes_the_host_unfit),
        TEST(a_restarted_mirror_notices_an_unmount),
        TEST(a_mount_that_is_missing_at_the_start_is_reported),
        TEST(a_second_mount_of_the_same_disk_works),
        TEST(another_file_system_is_reported_with_its_remedy),
    };

    has_own_mounts = geteuid() == 0 && unshare(CLONE_NEWNS) == 0 &&
                     system("mount --make-rprivate /") == 0;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
