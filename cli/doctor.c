/* marmot doctor CMD: will what this program writes be replicated? It looks at
 * files, asks the loader for a program's libraries and Python for its modules;
 * the program itself is run only with -run. */
#include "cli/doctor.h"

#include <stdio.h>

#include "cli/library.h"

static enum finding verdict(const struct doctor *d)
{
    if (d->denied || d->unloadable || d->unsupported ||
        (call_has(d->call, "run") && d->count[FINDING_NOT] > 0)) {
        return FINDING_NOT;
    }
    if (d->count[FINDING_WORKS] > 0 && d->count[FINDING_NOT] == 0 &&
        d->count[FINDING_UNKNOWN] == 0) {
        return FINDING_WORKS;
    }
    return d->count[FINDING_NOT] > 0 && d->count[FINDING_WORKS] == 0 &&
                   d->count[FINDING_UNKNOWN] == 0
               ? FINDING_NOT
               : FINDING_UNKNOWN;
}

static void print(const struct doctor *d)
{
    const json_t *f;
    size_t i;

    json_array_foreach(d->findings, i, f)
    {
        const char *todo = json_string_value(json_object_get(f, "do"));
        printf("%-14s  %s: %s\n",
               json_string_value(json_object_get(f, "finding")),
               json_string_value(json_object_get(f, "about")),
               json_string_value(json_object_get(f, "what")));
        if (todo != NULL) {
            printf("%-14s  -> %s\n", "", todo);
        }
    }
}

static void conclude(const struct doctor *d, const char *library)
{
    const char *command = d->call->argv[0];
    enum finding is = verdict(d);

    if (d->unloadable) {
        printf("\n%s will not be replicated with this LD_PRELOAD.\n", command);
        return;
    }
    if (is == FINDING_NOT) {
        printf(d->denied ? "\n%s cannot write the databases as this user.\n"
               : call_has(d->call, "run")
                   ? "\nWrites of %s were refused or not replicated.\n"
                   : "\n%s will not be replicated.\n",
               command);
        return;
    }
    if (is == FINDING_WORKS) {
        printf("\n%s is replicated when it is started with %s%s\n", command,
               d->needs_run ? "marmot run -- " : "LD_PRELOAD=",
               d->needs_run ? command : library);
        puts(call_has(d->call, "run")
                 ? "This applies to the commits above."
                 : "This applies only if it uses the SQLite above.");
    } else if (call_has(d->call, "run")) {
        printf(
            "\nThis run does not show whether %s is replicated. Check marmot "
            "status, and let the program write to its database.\n",
            command);
    } else {
        printf(
            "\nWhether %s is replicated cannot be determined from its files.\n",
            command);
    }
    if (!call_has(d->call, "run")) {
        printf(
            "To see what the program really does: marmot doctor -run %s ...\n",
            command);
    }
}

/* The program and the user's permissions decide. The state of the node does
 * not, because it may change before the program runs. */
static int report(struct doctor *d, const char *library, bool is_supported)
{
    enum finding is = verdict(d);
    json_t *said;

    if (d->call->json) {
        said = json_pack("{s:s, s:s, s:s, s:b, s:b, s:O, s:O*, s:O*}",
                         "program", d->program, "verdict", doctor_words[is],
                         "library", library, "needs_run", d->needs_run,
                         "supported", is_supported, "findings", d->findings,
                         "databases", d->databases, "files", d->files);
        show_json(said);
        json_decref(said);
    } else {
        print(d);
        conclude(d, library);
    }
    return is == FINDING_WORKS ? 0 : 1;
}

int doctor_command(const struct call *c)
{
    struct doctor d = {.call = c};
    char library[PATH_MAX + 64];
    bool is_supported;
    int status;

    d.findings = json_array();
    if (library_find("libmarmot-preload.so", library, sizeof library) != 0) {
        snprintf(library, sizeof library, "libmarmot-preload.so");
        doctor_say(&d, FINDING_NOTE, library, "make install",
                   "is neither beside this program nor in ../lib");
    }
    doctor_preload(&d, library);
    if (call_has(c, "run")) {
        d.needs_run = doctor_lacks_glibc(c);
        doctor_find_label(&d);
        doctor_trace(&d);
    } else if (doctor_find(&d, c->argv[0])) {
        doctor_program(&d);
        doctor_find_label(&d);
    }
    if (!call_has(c, "run") || verdict(&d) == FINDING_UNKNOWN) {
        doctor_node(&d);
    }
    doctor_users(&d);
    is_supported = d.count[FINDING_WORKS] > 0 && d.count[FINDING_UNKNOWN] == 0;
    doctor_confined(&d);
    status = report(&d, library, is_supported);
    json_decref(d.findings);
    json_decref(d.databases);
    json_decref(d.files);
    return status;
}
