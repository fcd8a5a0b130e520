/* exclusive PATH CALL...: tries each call on PATH, and prints its errno or 0.
 */
#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>

#define FLAGS (O_CREAT | O_EXCL)

static int result_of(int succeeded)
{
    return succeeded ? 0 : errno;
}

static int create(const char *path, const char *call)
{
    posix_spawn_file_actions_t actions;

    if (strcmp(call, "fopen") == 0) {
        return result_of(fopen(path, "wx") != NULL);
    }
    if (strcmp(call, "freopen") == 0) {
        return result_of(freopen(path, "ax", fopen("/dev/null", "r")) != NULL);
    }
    if (strcmp(call, "openat") == 0) {
        return result_of(
            openat(open(".", O_PATH), path, O_RDWR | FLAGS, 0600) >= 0);
    }
    if (strcmp(call, "spawn") == 0) {
        posix_spawn_file_actions_init(&actions);
        return posix_spawn_file_actions_addopen(&actions, 9, path,
                                                O_WRONLY | FLAGS, 0644);
    }
    return result_of(
        open(path, (strcmp(call, "read") == 0 ? O_RDONLY : O_WRONLY) | FLAGS,
             0644) >= 0);
}

int main(int argc, char **argv)
{
    for (int i = 2; i < argc; i++) {
        printf("%d\n", create(argv[1], argv[i]));
    }
    return 0;
}
