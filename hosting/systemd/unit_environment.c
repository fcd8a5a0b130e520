/* Later sources override earlier ones, in the order of systemd.exec(5). */
#include "hosting/systemd/unit_environment.h"

#include <errno.h>
#include <glob.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/application_files.h"
#include "hosting/systemd/user_path.h"
#include "hosting/systemd/variables.h"

static void add_terminal(struct strings *all)
{
    static const char *const names[] = {"TERM", "COLORTERM", "NO_COLOR",
                                        "COLUMNS", "LINES"};

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        const char *value = getenv(names[i]);

        if (value != NULL) {
            variables_set(all, names[i], value);
        }
    }
}

static void add_account(struct strings *all, const struct account *user)
{
    const struct passwd *entry = getpwuid(user->uid);

    variables_set(all, "HOME", entry != NULL ? entry->pw_dir : "/");
    variables_set(all, "SHELL", entry != NULL ? entry->pw_shell : "/bin/sh");
    variables_set(all, "USER", user->name);
    variables_set(all, "LOGNAME", user->name);
}

static void add_directories(struct strings *all, const struct unit *u)
{
    const char *credentials = kept_format("/run/credentials/%s", u->id);
    const struct {
        const char *variable, *parent, *names;
    } kinds[] = {
        {"RUNTIME_DIRECTORY", "/run/", u->runtime_directory},
        {"STATE_DIRECTORY", "/var/lib/", u->state_directory},
        {"CACHE_DIRECTORY", "/var/cache/", u->cache_directory},
        {"LOGS_DIRECTORY", "/var/log/", u->logs_directory},
        {"CONFIGURATION_DIRECTORY", "/etc/", u->configuration_directory}};

    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        struct strings names = unit_words(kinds[i].names);
        const char *separator = kept_format(":%s", kinds[i].parent);

        if (names.count > 0) {
            variables_set(all, kinds[i].variable,
                          kept_format("%s%s", kinds[i].parent,
                                      strings_join(&names, separator)));
        }
    }
    if (system_exists(credentials)) {
        variables_set(all, "CREDENTIALS_DIRECTORY", credentials);
    }
}

/* `line` is "PATTERN (ignore_errors=yes)", or the same with "no". */
static bool add_files(struct strings *all, const char *line,
                      const struct account *user)
{
    const char *option = strrchr(line, ' ');
    const char *pattern = kept_format("%.*s", (int)(option - line), line);
    bool is_optional = strcmp(option, " (ignore_errors=yes)") == 0;
    glob_t found = {0};
    bool done = glob(pattern, GLOB_NOCHECK, NULL, &found) == 0;

    for (size_t i = 0; done && i < found.gl_pathc; i++) {
        const char *path = found.gl_pathv[i], *text = "";

        if (!is_optional || access(path, F_OK) == 0 || errno != ENOENT) {
            text = user_path_read(path, user);
        }
        done = text != NULL;
        if (done) {
            variables_parse_file(all, text);
        }
    }
    globfree(&found);
    return done ||
           system_fail(
               "cannot read the service's EnvironmentFile %s. Check that it "
               "exists. If its path has a symbolic link, let %s read the file",
               pattern, user->name);
}

bool unit_environment_own(const struct unit *service,
                          const struct account *user, struct strings *all)
{
    struct strings files = {0}, unset = unit_words(service->unset_environment);
    bool done = true;

    variables_parse_words(all, service->environment);
    strings_add_split(&files, service->environment_files, "\n");
    for (unsigned i = 0; done && i < files.count; i++) {
        const char *line = files.items[i];

        done = strstr(line, "/run/" COMPANION_PREFIX) == line ||
               strchr(line, ' ') == NULL || add_files(all, line, user);
    }
    for (unsigned i = 0; i < unset.count; i++) {
        variables_unset(all, unset.items[i]);
    }
    return done;
}

bool unit_environment(const struct unit *service, const struct account *user,
                      struct strings *all)
{
    const char *defaults = unit_manager_property("Environment");

    if (defaults == NULL) {
        return false;
    }
    variables_set(all, "PATH", SYSTEM_PATH);
    variables_parse_words(all, defaults);
    add_terminal(all);
    add_account(all, user);
    add_directories(all, service);
    return unit_environment_own(service, user, all);
}
