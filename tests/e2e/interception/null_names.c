/* null_names DATABASE: passes a null name to each function that the library
 * replaces, and prints the results. libc itself crashes on a null name in
 * dlsym(), execvp() and posix_spawn_file_actions_addopen(). */
#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static void show(const char *call, long result)
{
    printf("%s: %d\n", call, result < 0 ? errno : 0);
    fflush(stdout);
}

#define SHOW(call) show(#call, call)

/* The compiler must not know that the name is null. */
static const char *volatile none;

/* The first call lets the library remember the database. */
static void examine(const char *database)
{
    int fd = open(database, O_RDONLY);
    struct statx x;
    struct stat st;

    SHOW(stat(database, &st));
    SHOW(statx(fd, none, AT_EMPTY_PATH, STATX_BASIC_STATS, &x));
    SHOW(fstatat(fd, none, &st, AT_EMPTY_PATH));
    SHOW(statx(fd, "", AT_EMPTY_PATH, STATX_BASIC_STATS, &x));
    SHOW(statx(fd, none, 0, STATX_BASIC_STATS, &x));
    SHOW(stat(none, &st));
    SHOW(lstat(none, &st));
}

static void open_files(int directory)
{
    SHOW(open(none, O_RDONLY));
    SHOW(open(none, O_RDWR | O_CREAT | O_TRUNC, 0600));
    SHOW(openat(directory, none, O_RDONLY));
    SHOW(openat(directory, none, O_RDWR));
    SHOW(openat(AT_FDCWD, none, O_WRONLY | O_TRUNC));
    SHOW(creat(none, 0600));
    SHOW(truncate(none, 0));
    SHOW(fopen(none, "r") != NULL ? 0 : -1);
    SHOW(fopen(none, "r+") != NULL ? 0 : -1);
    SHOW(fopen(none, "w") != NULL ? 0 : -1);
    SHOW(freopen(none, "w", tmpfile()) != NULL ? 0 : -1);
}

static void change_names(int directory)
{
    SHOW(unlink(none));
    SHOW(unlinkat(directory, none, 0));
    SHOW(rmdir(none));
    SHOW(remove(none));
    SHOW(rename(none, "missing"));
    SHOW(rename("missing", none));
    SHOW(renameat(directory, none, directory, none));
    SHOW(renameat2(directory, none, directory, none, 0));
}

static void start_programs(char **argv)
{
    pid_t pid;

    SHOW(execve(none, argv, environ));
    SHOW(execv(none, argv));
    SHOW(execl(none, "name", NULL));
    SHOW((errno = posix_spawn(&pid, none, NULL, NULL, argv, environ)) ? -1 : 0);
    SHOW(system(none)); /* NOLINT(cert-env33-c): it is under test */
}

int main(int argc, char **argv)
{
    int directory = open(".", O_RDONLY | O_DIRECTORY);

    examine(argv[argc - 1]);
    open_files(directory);
    change_names(directory);
    start_programs(argv);
    return 0;
}
