/* Reports whether MARMOT_BEGIN applies to a program, whether the program lacks
 * a busy timeout, and what its driver needs after a failed commit. All depend
 * on how it is linked to SQLite. These findings do not change the verdict. */
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "base/drivers.h"
#include "cli/doctor.h"

void doctor_settings_shared(struct doctor *d, const char *path)
{
    doctor_say(d, FINDING_NOTE, path, NULL,
               "MARMOT_BEGIN applies, and the default busy timeout "
               "is 5 s, if the shared SQLite is version 3.32 or later");
}

static void describe_driver(struct doctor *d, const char *path,
                            const char *verb, const struct driver *driver)
{
    doctor_say(d, FINDING_NOTE, path, driver->remedy, "%s %s: %s", verb,
               driver->name, driver->effect);
}

void doctor_settings_compiled_in(struct doctor *d, const char *path,
                                 const struct elf_look *e)
{
    doctor_say(d, FINDING_NOTE, path,
               "configure the program to use BEGIN IMMEDIATE for transactions "
               "that read before they write",
               "MARMOT_BEGIN does not apply, because the program "
               "calls its own SQLite directly");
    if (e->driver != NULL) {
        describe_driver(d, path, "uses", e->driver);
    } else {
        doctor_say(
            d, FINDING_NOTE, path,
            "put such a statement into a transaction, or fetch all of its rows",
            "outside a transaction, RETURNING gives its first row before the "
            "commit, which can still fail");
    }
    if (!e->sets_timeout) {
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
    size_t before = json_array_size(d->findings);

    for (size_t i = 0; i < sizeof interpreters / sizeof interpreters[0]; i++) {
        snprintf(flag, sizeof flag, "%s", interpreters[i].flag);
        snprintf(script, sizeof script, "%s", interpreters[i].script);
        if (fnmatch(interpreters[i].pattern, name, 0) == 0 &&
            doctor_run(argv, module, sizeof module) == 0) {
            doctor_settings_module(d, module);
        }
    }
    if (json_array_size(d->findings) == before) {
        doctor_say(d, FINDING_NOTE, d->program,
                   "if the module has SQLite compiled in, set a busy timeout "
                   "and use BEGIN IMMEDIATE",
                   "MARMOT_BEGIN and the default busy timeout apply "
                   "only to modules that use a shared SQLite");
    }
    if (strcmp(name, "java") == 0) {
        describe_driver(d, d->program, "if it uses", &drivers[DRIVER_JDBC]);
    }
}
