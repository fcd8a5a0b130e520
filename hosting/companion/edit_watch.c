#include "hosting/companion/edit_watch.h"

#include <assert.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "hosting/companion/unit_watch.h"
#include "hosting/systemd/unit.h"

/* systemd touches this file whenever it has loaded the units. */
#define LOAD_STAMP "/run/systemd/systemd-units-load"

static_assert(APPLICATION_UNITS_MAX <= 255, "an exit status names a unit");

/* Returns the position of the first edited service, counted from 1, or 0.
 * The process ends without an exit status if it cannot tell. */
static int find_edited(const struct application *a)
{
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    for (unsigned i = 0; i < a->n_units; i++) {
        const char *name = a->units[i].name;
        bool is_outdated = false;

        if (strcmp(strrchr(name, '.'), ".service") == 0 &&
            !unit_is_template(name) &&
            !unit_find_outdated(name, &is_outdated)) {
            raise(SIGKILL);
        }
        if (is_outdated) {
            return (int)i + 1;
        }
    }
    return 0;
}

void edit_watch_step(struct edit_watch *w, const struct application *a)
{
    struct stat st;
    int status;

    if (w->child != 0 && waitpid(w->child, &status, WNOHANG) == w->child) {
        unsigned found = (unsigned)WEXITSTATUS(status);

        w->child = 0;
        if (WIFEXITED(status) && found <= a->n_units) {
            w->edited = found > 0 ? a->units[found - 1].name : NULL;
        }
    }
    if (w->child == 0 && stat(LOAD_STAMP, &st) == 0 &&
        (st.st_mtim.tv_sec != w->loaded.tv_sec ||
         st.st_mtim.tv_nsec != w->loaded.tv_nsec)) {
        pid_t child = fork();

        if (child == 0) {
            _exit(find_edited(a));
        }
        if (child > 0) {
            w->child = child;
            w->loaded = st.st_mtim;
        }
    }
}
