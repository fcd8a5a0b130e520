#include "node/core/applications.h"

#include <dirent.h>
#include <stdlib.h>
#include <string.h>

#include "base/out_of_memory.h"
#include "hosting/companion/application.h"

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

/* Returns NULL if there are no descriptions. */
static DIR *open_descriptions(const struct node *n, char path[PATH_MAX])
{
    application_directory(n->options->config, path);
    return n->options->config[0] != '\0' ? opendir(path) : NULL;
}

bool applications_have_local(const struct node *n, const char *path)
{
    char top[PATH_MAX], file[PATH_MAX + NAME_MAX + 1];
    DIR *directory = open_descriptions(n, top);
    struct application *a;
    bool have = false;

    if (directory == NULL) {
        return false;
    }
    a = must_alloc(sizeof *a);
    for (const struct dirent *e; !have && (e = readdir(directory)) != NULL;) {
        snprintf(file, sizeof file, "%s/%s", top, e->d_name);
        if (is_description(e->d_name) &&
            application_read(a, file, &(struct failure){0})) {
            have = application_is_local(a, path);
            application_close(a);
        }
    }
    free(a);
    closedir(directory);
    return have;
}

void applications_each_silent(const struct node *n,
                              void (*each)(void *arg, const char *name),
                              void *arg)
{
    char path[PATH_MAX];
    DIR *directory = open_descriptions(n, path);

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
