#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "vfs/shared/rights.h"

#define ACCESS_LIST "system.posix_acl_access"

static void a_group_that_may_write_the_folder_may_write_the_database(void **s)
{
    (void)s;
    assert_int_equal(rights_of_new(02775, 0644), 0664);
    assert_int_equal(rights_of_new(0775, 0640), 0660);
    assert_int_equal(rights_of_new(0777, 0644), 0666);
}

static void a_umask_and_a_folder_for_one_stay_what_they_are(void **s)
{
    (void)s;
    assert_int_equal(rights_of_new(02775, 0600), 0600);
    assert_int_equal(rights_of_new(0755, 0644), 0644);
}

static void in_tmp_nobody_else_may_write(void **s)
{
    (void)s;
    assert_int_equal(rights_of_new(01777, 0644), 0644);
}

static int make(char *path, mode_t mode)
{
    int fd = mkstemp(path);

    assert_true(fd >= 0);
    assert_int_equal(fchmod(fd, mode), 0);
    return fd;
}

static mode_t mode_of(int fd)
{
    struct stat st;

    assert_int_equal(fstat(fd, &st), 0);
    return st.st_mode & 0777;
}

/* The version, then (tag, rights, id) each: the owner, a user, the group, the
 * mask, the others. */
static const uint16_t for_user_7[] = {
    2, 0,      1,      6,  0xffff, 0xffff, 2,      6,  7, 0,      4,
    0, 0xffff, 0xffff, 16, 6,      0xffff, 0xffff, 32, 0, 0xffff, 0xffff};

static void the_access_list_goes_along(void **s)
{
    char from[] = "/tmp/marmot-rights-XXXXXX",
         to[] = "/tmp/marmot-rights-XXXXXX";
    int one = make(from, 0600), two = make(to, 0600), handle;
    char list[sizeof for_user_7 + 1];

    (void)s;
    if (fsetxattr(one, ACCESS_LIST, for_user_7, sizeof for_user_7, 0) != 0) {
        print_message("no access lists here\n");
        skip();
    }
    handle = open(to, O_PATH | O_CLOEXEC);
    assert_int_equal(rights_copy(handle, from, RIGHTS_SAME), 0);
    assert_int_equal(mode_of(two), 0660);
    assert_int_equal(fgetxattr(two, ACCESS_LIST, list, sizeof list),
                     sizeof for_user_7);
    assert_memory_equal(list, for_user_7, sizeof for_user_7);
    close(handle);
    close(one);
    close(two);
    unlink(from);
    unlink(to);
}

static void a_file_that_is_missing_has_no_rights(void **s)
{
    char path[] = "/tmp/marmot-rights-XXXXXX";
    int fd = make(path, 0640);

    (void)s;
    unlink(path);
    assert_int_equal(rights_copy(fd, path, RIGHTS_SAME), -ENOENT);
    assert_int_equal(mode_of(fd), 0640);
    close(fd);
}

static void beside_it_readers_may_ask_and_writers_have_the_slot(void **s)
{
    static const struct {
        mode_t database, socket, slot;
    } cases[] = {
        {0600, 0600, 0600}, {0644, 0666, 0600}, {0664, 0666, 0660},
        {0660, 0660, 0660}, {0640, 0660, 0600}, {0666, 0666, 0666},
        {0620, 0600, 0600},
    };
    char from[] = "/tmp/marmot-rights-XXXXXX",
         to[] = "/tmp/marmot-rights-XXXXXX";
    int one = make(from, 0600), two = make(to, 0600);

    (void)s;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(fchmod(one, cases[i].database), 0);
        assert_int_equal(rights_copy(two, from, RIGHTS_OF_READERS), 0);
        assert_int_equal(mode_of(two), cases[i].socket);
        assert_int_equal(rights_copy(two, from, RIGHTS_OF_WRITERS), 0);
        assert_int_equal(mode_of(two), cases[i].slot);
    }
    close(one);
    close(two);
    unlink(from);
    unlink(to);
}

/* ---- programs of other users: needs root to be them ---------------------- */

enum { ALICE = 2001, BOB, CAROL, STAFF = 3001, OTHER_GROUP };

struct who {
    uid_t uid;
    gid_t gid, also;
};

static bool become(const struct who *who)
{
    return setgroups(who->also != 0, &who->also) == 0 &&
           setgid(who->gid) == 0 && setuid(who->uid) == 0;
}

/* The end that a node would have of a connection by that user. */
static int connection_of(const struct who *who)
{
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    int listener = socket(AF_UNIX, SOCK_STREAM, 0), fd, status;
    socklen_t len = sizeof a;
    pid_t child;

    /* A name of the kernel's choice, without a file. */
    assert_int_equal(bind(listener, (void *)&a, sizeof a.sun_family), 0);
    assert_int_equal(getsockname(listener, (void *)&a, &len), 0);
    assert_int_equal(listen(listener, 1), 0);
    child = fork();
    if (child == 0) {
        fd = socket(AF_UNIX, SOCK_STREAM, 0);
        _exit(!become(who) || connect(fd, (void *)&a, len) != 0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    fd = accept(listener, NULL, NULL);
    assert_true(fd >= 0);
    close(listener);
    return fd;
}

static enum may may(const struct who *who, const char *path)
{
    int fd = connection_of(who);
    struct peer p;
    enum may may;

    assert_int_equal(peer_of(fd, &p), 0);
    assert_int_equal(p.uid, who->uid);
    may = rights_of_peer(fd, &p, path);
    /* ALICE is the owner of the file, or of the folder. */
    assert_int_equal(rights_trust(fd, &p, path),
                     who->uid == 0 || who->uid == ALICE || may == MAY_WRITE);
    close(fd);
    return may;
}

static bool is_trusted(const struct who *who, const char *path)
{
    int fd = connection_of(who);
    struct peer p;
    bool trusted = peer_of(fd, &p) == 0 && rights_trust(fd, &p, path);

    close(fd);
    return trusted;
}

static const struct who owner = {ALICE, ALICE, 0}, member = {BOB, STAFF, 0},
                        also_member = {BOB, BOB, STAFF},
                        stranger = {BOB, BOB, OTHER_GROUP}, root;

static void the_file_says_what_its_users_may(void **s)
{
    static const struct {
        mode_t mode;
        enum may owner, group, others;
    } cases[] = {
        {0600, MAY_WRITE, MAY_NOTHING, MAY_NOTHING},
        {0644, MAY_WRITE, MAY_READ, MAY_READ},
        {0664, MAY_WRITE, MAY_WRITE, MAY_READ},
        {0666, MAY_WRITE, MAY_WRITE, MAY_WRITE},
        {0606, MAY_WRITE, MAY_NOTHING, MAY_WRITE}, /* the group is left out */
        {0440, MAY_READ, MAY_READ, MAY_NOTHING},
        {0620, MAY_WRITE, MAY_NOTHING, MAY_NOTHING},
    };
    char path[] = "/tmp/marmot-rights-XXXXXX";
    int fd = make(path, 0600);

    (void)s;
    if (geteuid() != 0) {
        skip();
    }
    assert_int_equal(fchown(fd, ALICE, STAFF), 0);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(fchmod(fd, cases[i].mode), 0);
        assert_int_equal(may(&root, path), MAY_WRITE);
        assert_int_equal(may(&owner, path), cases[i].owner);
        assert_int_equal(may(&member, path), cases[i].group);
        assert_int_equal(may(&also_member, path), cases[i].group);
        assert_int_equal(may(&stranger, path), cases[i].others);
    }
    close(fd);
    unlink(path);
}

/* for_user_7: the owner and user 7 may write; group and others nothing. */
static void the_access_list_counts(void **s)
{
    static const struct who seven = {7, 7, 0}, seven_of_staff = {7, STAFF, 0};
    char path[] = "/tmp/marmot-rights-XXXXXX";
    int fd = make(path, 0600);

    (void)s;
    if (geteuid() != 0 || fchown(fd, ALICE, STAFF) != 0 ||
        fsetxattr(fd, ACCESS_LIST, for_user_7, sizeof for_user_7, 0) != 0) {
        skip();
    }
    assert_int_equal(may(&seven, path), MAY_WRITE);
    assert_int_equal(may(&seven_of_staff, path), MAY_WRITE);
    assert_int_equal(may(&owner, path), MAY_WRITE);
    assert_int_equal(may(&member, path), MAY_NOTHING); /* mode 0660 or not */
    assert_int_equal(may(&stranger, path), MAY_NOTHING);
    assert_int_equal(fchmod(fd, 0640), 0); /* the mask */
    assert_int_equal(may(&seven, path), MAY_READ);
    close(fd);
    unlink(path);
}

/* What open() lets that user do. */
static enum may kernel_says(const struct who *who, const char *path)
{
    int status;
    pid_t child = fork();

    if (child == 0) {
        _exit(!become(who)                ? 99
              : open(path, O_RDWR) >= 0   ? MAY_WRITE
              : open(path, O_RDONLY) >= 0 ? MAY_READ
                                          : MAY_NOTHING);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    return (enum may)WEXITSTATUS(status);
}

struct random_list {
    uint32_t version;
    struct {
        uint16_t tag, may;
        uint32_t id;
    } entries[12];
    size_t n;
};

static void put(struct random_list *l, uint16_t tag, uint32_t id)
{
    l->entries[l->n].tag = tag;
    l->entries[l->n].may = (uint16_t)(rand() & 7);
    l->entries[l->n++].id = id;
}

static void any_list_means_what_the_kernel_makes_of_it(void **s)
{
    const struct who *const all[] = {&owner, &member, &also_member, &stranger};
    char path[] = "/tmp/marmot-rights-XXXXXX";
    int fd = make(path, 0600);

    (void)s;
    if (geteuid() != 0 || fchown(fd, ALICE, STAFF) != 0) {
        skip();
    }
    srand(1);
    for (int i = 0; i < 200; i++) {
        struct random_list l = {.version = 2};
        put(&l, 1, UINT32_MAX);
        for (uint32_t id = ALICE; id <= CAROL; id++) {
            if (rand() % 2 == 0) {
                put(&l, 2, id);
            }
        }
        put(&l, 4, UINT32_MAX);
        for (uint32_t id = STAFF; id <= OTHER_GROUP; id++) {
            if (rand() % 2 == 0) {
                put(&l, 8, id);
            }
        }
        put(&l, 16, UINT32_MAX);
        put(&l, 32, UINT32_MAX);
        if (fsetxattr(fd, ACCESS_LIST, &l, 4 + 8 * l.n, 0) != 0) {
            skip();
        }
        for (size_t who = 0; who < sizeof all / sizeof all[0]; who++) {
            assert_int_equal(may(all[who], path), kernel_says(all[who], path));
        }
    }
    close(fd);
    unlink(path);
}

/* As with open(): who may make it. */
static void without_a_file_the_folder_counts(void **s)
{
    char folder[] = "/tmp/marmot-rights-XXXXXX", path[64];

    (void)s;
    if (geteuid() != 0) {
        skip();
    }
    assert_non_null(mkdtemp(folder));
    snprintf(path, sizeof path, "%s/new.db", folder);
    assert_int_equal(chown(folder, ALICE, STAFF), 0);
    assert_int_equal(chmod(folder, 0775), 0);
    assert_int_equal(may(&owner, path), MAY_WRITE);
    assert_int_equal(may(&member, path), MAY_WRITE);
    assert_int_equal(may(&stranger, path), MAY_NOTHING);
    assert_int_equal(chmod(folder, 01775), 0);
    assert_false(is_trusted(&member, path));
    assert_int_equal(chmod(folder, 0777), 0);
    assert_false(is_trusted(&stranger, path));
    rmdir(folder);
}

/* A node of another user cannot give its files away: a list names the owner and
 * the group of the database. */
static void who_cannot_be_the_owner_is_named(void **s)
{
    char from[] = "/tmp/marmot-rights-XXXXXX",
         to[] = "/tmp/marmot-rights-XXXXXX";
    int one = make(from, 0600), two = make(to, 0600), status;
    const char *const names[] = {from, to};
    pid_t child;

    (void)s;
    if (geteuid() != 0 ||
        fsetxattr(one, ACCESS_LIST, for_user_7, sizeof for_user_7, 0) != 0) {
        skip();
    }
    assert_int_equal(removexattr(from, ACCESS_LIST), 0);
    assert_int_equal(fchown(one, ALICE, STAFF), 0);
    assert_int_equal(fchmod(one, 0664), 0);
    assert_int_equal(fchown(two, CAROL, CAROL), 0);
    child = fork();
    if (child == 0) {
        _exit(setgroups(0, NULL) != 0 || setgid(CAROL) != 0 ||
              setuid(CAROL) != 0 || rights_copy(two, from, RIGHTS_SAME) != 0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(may(&owner, names[i]), MAY_WRITE);
        assert_int_equal(may(&also_member, names[i]), MAY_WRITE);
        assert_int_equal(may(&stranger, names[i]), MAY_READ);
    }
    close(one);
    close(two);
    unlink(from);
    unlink(to);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(
            a_group_that_may_write_the_folder_may_write_the_database),
        cmocka_unit_test(a_umask_and_a_folder_for_one_stay_what_they_are),
        cmocka_unit_test(in_tmp_nobody_else_may_write),
        cmocka_unit_test(the_access_list_goes_along),
        cmocka_unit_test(a_file_that_is_missing_has_no_rights),
        cmocka_unit_test(beside_it_readers_may_ask_and_writers_have_the_slot),
        cmocka_unit_test(the_file_says_what_its_users_may),
        cmocka_unit_test(the_access_list_counts),
        cmocka_unit_test(any_list_means_what_the_kernel_makes_of_it),
        cmocka_unit_test(without_a_file_the_folder_counts),
        cmocka_unit_test(who_cannot_be_the_owner_is_named),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
