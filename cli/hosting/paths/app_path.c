#include "cli/hosting/paths/app_path.h"

#include <string.h>

#include "base/path.h"
#include "base/text.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/host/settings.h"
#include "hosting/systemd/strings.h"
#include "vfs/file/folder_names.h"

struct app_path app_path_parse(const char *text)
{
    size_t len = strcspn(text, "=/");

    return text[len] == '='
               ? (struct app_path){text + len + 1,
                                   kept_format("%.*s", (int)len, text)}
               : (struct app_path){text, NULL};
}

const char *app_path_text(struct app_path p)
{
    return p.name != NULL ? kept_format("%s=%s", p.name, p.path) : p.path;
}

const char *app_path_directory(struct app_path p)
{
    return p.name == NULL ? p.path : kept_directory(p.path);
}

const char *app_path_name_of(const char *file)
{
    char *name = kept_alloc(DB_NAME_MAX + 1);

    return folder_names_encode(file, name) ? name : NULL;
}

const char *app_path_own_directory(void)
{
    return kept_format("%s/applications", node_service_node()->state);
}

/* An escaped name ends in a suffix that is reserved for the node's sockets. */
struct app_path app_path_own(const char *name)
{
    char file[FOLDER_FILE_BYTES];
    bool is_plain = folder_names_decode(name, file) && strcmp(file, name) == 0;

    return (struct app_path){kept_format("%s/%s%s", app_path_own_directory(),
                                         name, is_plain ? "" : ".db"),
                             name};
}

bool app_path_is_own(struct app_path p)
{
    return path_is_within(p.path, app_path_own_directory());
}

const char *app_path_top(const char *settings)
{
    const char *top = kept(settings_get(settings, "db-dir", ""));

    return top != NULL ? top : node_service_node()->databases;
}

struct strings app_path_files(const char *settings)
{
    struct strings files = {0};
    struct text text;

    if (text_open(&text, kept_format("%s", settings), strlen(settings)) == 0) {
        for (char *line, *value; (line = text_next(&text)) != NULL;) {
            if (strcmp(text_setting(line, &value), "db-path") == 0) {
                strings_add(&files, value);
            }
        }
    }
    return files;
}

static bool has_line(struct app_path p, const char *settings)
{
    struct strings files = app_path_files(settings);

    return p.name != NULL && strings_has(&files, app_path_text(p));
}

bool app_path_is_hosted(struct app_path p, const char *settings)
{
    return has_line(p, settings) ||
           path_is_within(p.path, app_path_top(settings));
}

struct app_path app_path_host(struct app_path p, const char *settings)
{
    return !has_line(p, settings) && app_path_is_hosted(p, settings)
               ? (struct app_path){app_path_top(settings), NULL}
               : p;
}

/* Sockets in the directory would break an application's own backup of it. */
const char *app_path_add_to(struct app_path p, const char *settings)
{
    const char *with_path =
        kept(p.name != NULL
                 ? settings_set(settings, "db-path", kept_format("%s=", p.name),
                                app_path_text(p))
                 : settings_set(settings, "db-dir", "", p.path));

    return kept(settings_set(with_path, "socket-dir", "",
                             node_service_node()->sockets));
}

const char *app_path_remove_from(struct app_path p, const char *settings)
{
    return kept(p.name != NULL
                    ? settings_set(settings, "db-path", app_path_text(p), NULL)
                    : settings_set(settings, "db-dir", p.path,
                                   node_service_node()->databases));
}
