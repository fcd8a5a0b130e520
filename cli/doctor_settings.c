/* Reports whether a program's SQLite can get Marmot's VFS, what follows from
 * that, and what its driver needs after a failed commit. These findings do not
 * change the verdict. */
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/drivers.h"
#include "base/flags.h"
#include "cli/doctor.h"
#include "vfs/search/elf_image.h"

void doctor_settings_shared(struct doctor *d, const char *path)
{
    doctor_say(d, FINDING_NOTE, path, NULL,
               "gets Marmot's VFS if the shared SQLite is version 3.32 or "
               "later. MARMOT_BEGIN applies, and the default busy timeout is "
               "5 s");
}

static void describe_driver(struct doctor *d, const char *path,
                            const char *verb, const struct driver *driver)
{
    doctor_say(d, FINDING_NOTE, path, driver->remedy, "%s %s: %s", verb,
               driver->name, driver->effect);
}

enum no_vfs_reason doctor_why_no_vfs(const struct doctor *d, const char *path,
                                     const struct elf_look *e)
{
    const char *search = getenv("MARMOT_FIND_SQLITE");
    enum no_vfs_reason reason = NO_VFS_NOT_FOUND;

    if (e->past_libc ||
        (strcmp(path, d->program) == 0 && doctor_filter_reason(path) != NULL)) {
        return NO_VFS_SUPERVISED;
    }
    (void)elf_image_search(path, &reason);
    if (e->exports && e->interp[0] == '\0') { /* It needs no search. */
        return reason == NO_VFS_NO_TABLE ? reason : NO_VFS_NONE;
    }
    return search != NULL && flags_switch(search) == 0 ? NO_VFS_TURNED_OFF
                                                       : reason;
}

void doctor_settings_compiled_in(struct doctor *d, const char *path,
                                 const struct elf_look *e)
{
    enum no_vfs_reason reason = doctor_why_no_vfs(d, path, e);

    if (reason == NO_VFS_NONE) {
        doctor_say(d, FINDING_NOTE, path, NULL,
                   "gets Marmot's VFS, unless it registers a VFS of its own");
    } else {
        doctor_say(
            d, FINDING_NOTE, path, DOCTOR_NO_VFS_ADVICE,
            "lacks Marmot's VFS, because %s. MARMOT_BEGIN does not apply",
            no_vfs_text(reason));
    }
    if (e->driver != NULL) {
        describe_driver(d, path, "uses", e->driver);
    } else {
        doctor_say(
            d, FINDING_NOTE, path,
            "put such a statement into a transaction, or fetch all of its rows",
            "outside a transaction, RETURNING gives its first row before the "
            "commit, which can still fail");
    }
    if (reason != NO_VFS_NONE && !e->sets_timeout) {
        doctor_say(
            d, FINDING_NOTE, path,
            "run PRAGMA busy_timeout=5000 on every connection, unless "
            "the program sets a timeout",
            "warning: this SQLite has no busy timeout by default, so a "
            "write fails while another host writes or the node restarts");
    }
}

void doctor_settings_module(struct doctor *d, const char *path)
{
    struct elf_look e;

    if (elf_look(path, &e) != 0) {
        return;
    }
    if (e.holds) {
        doctor_settings_compiled_in(d, path, &e);
    } else if (e.imports) {
        doctor_settings_shared(d, path);
    }
}

/* Each script prints the path of the interpreter's SQLite module. */
static const struct {
    const char *pattern, *flag, *script;
} interpreters[] = {
    {"php", "-r", "echo ini_get('extension_dir'), '/pdo_sqlite.so';"},
    {"php[0-9]*", "-r", "echo ini_get('extension_dir'), '/pdo_sqlite.so';"},
    {"ruby*", "-e",
     "require 'sqlite3'; print $LOADED_FEATURES.grep(/sqlite3_native/)[0]"},
    {"perl*", "-e",
     "use DBD::SQLite; print grep /SQLite/, @DynaLoader::dl_shared_objects"},
};

void doctor_settings_interpreter(struct doctor *d, const char *name)
{
    char flag[4], script[128], module[PATH_MAX];
    char *argv[] = {d->program, flag, script, NULL};

    for (size_t i = 0; i < sizeof interpreters / sizeof interpreters[0]; i++) {
        snprintf(flag, sizeof flag, "%s", interpreters[i].flag);
        snprintf(script, sizeof script, "%s", interpreters[i].script);
        if (fnmatch(interpreters[i].pattern, name, 0) == 0 &&
            doctor_run(argv, module, sizeof module) == 0) {
            doctor_settings_module(d, module);
        }
    }
    if (strcmp(name, "java") == 0) {
        describe_driver(d, d->program, "if it uses", &drivers[DRIVER_JDBC]);
    }
}
