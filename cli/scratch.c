#include "cli/scratch.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/path.h"
#include "base/sidecar.h"
#include "import/copy_database.h"
#include "import/import_source.h"

#define FILES_MAX 4

static char *volatile files[FILES_MAX];
static volatile sig_atomic_t deferred, pending;

static void remove_files(const char *path)
{
    char hashes[PATH_MAX + sizeof IMPORT_HASHES_SUFFIX];

    copy_database_remove(path);
    unlink(sidecar_path(hashes, sizeof hashes, path, IMPORT_HASHES_SUFFIX));
}

static void end_process(int number)
{
    for (size_t i = 0; i < FILES_MAX; i++) {
        if (files[i] != NULL) {
            remove_files(files[i]);
        }
    }
    signal(number, SIG_DFL);
    raise(number);
}

static void on_signal(int number)
{
    static const char unknown[] =
        "marmot: interrupted again; the outcome is unknown, and the restore "
        "may continue. Check the data. Any previous content is saved beside "
        "the database as *.before-marmot-TIME\n";

    if (deferred && pending == 0) {
        pending = number;
    } else if (!deferred) {
        end_process(number);
    } else if (number == SIGINT) { /* A closed terminal sends SIGHUP twice. */
        (void)!write(STDERR_FILENO, unknown, sizeof unknown - 1);
        end_process(number);
    }
}

static void catch_signals(void)
{
    static const int signals[] = {SIGINT, SIGTERM, SIGHUP};
    const struct sigaction ours = {.sa_handler = on_signal,
                                   .sa_flags = SA_RESTART};
    struct sigaction old;

    for (size_t i = 0; i < sizeof signals / sizeof *signals; i++) {
        if (sigaction(signals[i], NULL, &old) == 0 &&
            old.sa_handler != SIG_IGN) {
            sigaction(signals[i], &ours, NULL);
        }
    }
}

int scratch_create(const char *beside, char path[PATH_MAX])
{
    int len = path_prefix_length(beside), fd;
    size_t slot = 0;

    while (slot < FILES_MAX && files[slot] != NULL) {
        slot++;
    }
    catch_signals();
    if (slot == FILES_MAX) {
        fd = -EMFILE;
    } else if (snprintf(path, PATH_MAX, "%.*s" RESTORE_FILE_PREFIX "XXXXXX",
                        len, beside) >= PATH_MAX) {
        fd = -ENAMETOOLONG;
    } else if ((fd = mkostemp(path, O_CLOEXEC)) < 0) {
        fd = -errno;
    } else {
        files[slot] = path;
        return fd;
    }
    path[0] = '\0';
    return fd;
}

void scratch_remove(char path[PATH_MAX])
{
    for (size_t i = 0; i < FILES_MAX; i++) {
        if (files[i] == path) {
            remove_files(path);
            files[i] = NULL;
        }
    }
    path[0] = '\0';
}

/* Ctrl-C also ends a program that reads this command's output. */
void interrupt_defer(bool defer)
{
    catch_signals();
    signal(SIGPIPE, SIG_IGN);
    deferred = defer;
}

bool interrupt_is_pending(void)
{
    return pending != 0;
}

void interrupt_deliver(void)
{
    if (pending != 0) {
        fflush(NULL);
        end_process(pending);
    }
}
