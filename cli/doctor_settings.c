/* Reports whether MARMOT_BEGIN applies to a program, and whether the program
 * lacks a busy timeout. Both depend on how it is linked to SQLite. These
 * findings do not change the verdict. */
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "cli/doctor.h"

void doctor_settings_shared(struct doctor *d, const char *path)
{
    doctor_say(d, FINDING_NOTE, path, NULL,
               "MARMOT_BEGIN applies, and the default busy timeout "
               "is 5 s, if the shared SQLite is version 3.32 or later");
}

void doctor_settings_compiled_in(struct doctor *d, const char *path,
                                 const struct elf_look *e)
{
    doctor_say(d, FINDING_NOTE, path,
               "configure the program to use BEGIN IMMEDIATE for transactions "
               "that read before they write",
               "MARMOT_BEGIN does not apply, because the program "
               "calls its own SQLite directly");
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
}
