#include "node/core/applications.h"

#include <dirent.h>
#include <string.h>

static bool is_description(const char *name)
{
    const char *suffix = strrchr(name, '.');

    return application_name_valid(name) &&
           (suffix == NULL || strcmp(suffix, ".new") != 0);
}

static bool reports(const struct node *n, const char *name)
{
    for_each_role (r, n) {
        const struct application_report *a = role_application(n, r);

        if (a != NULL && strcmp(a->name, name) == 0) {
            return true;
        }
    }
    return false;
}

void applications_each_silent(const struct node *n,
                              void (*each)(void *arg, const char *name),
                              void *arg)
{
    char path[PATH_MAX];
    DIR *directory;

    if (n->options->config[0] == '\0') {
        return;
    }
    application_directory(n->options->config, path);
    directory = opendir(path);
    if (directory == NULL) {
        return;
    }
    for (const struct dirent *e; (e = readdir(directory)) != NULL;) {
        if (is_description(e->d_name) && !reports(n, e->d_name)) {
            each(arg, e->d_name);
        }
    }
    closedir(directory);
}

static void clear(void *flag, const char *name)
{
    (void)name;
    *(bool *)flag = false;
}

bool applications_all_standby(const struct node *n)
{
    bool all = false;

    for_each_role (r, n) {
        const struct application_report *a = role_application(n, r);

        if (a == NULL && role_report_of(n, r, n->env.node_id) == NULL) {
            continue;
        }
        if (!role_is_held(n, r) || r->state.node == n->env.node_id ||
            (a != NULL && a->state != APPLICATION_STANDBY &&
             a->state != APPLICATION_WAITING)) {
            return false;
        }
        all = true;
    }
    if (all) {
        applications_each_silent(n, clear, &all);
    }
    return all;
}
