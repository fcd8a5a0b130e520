/* What marmot doctor says about a program that AppArmor or SELinux confines.
 * Its files do not show what the policy allows, so only -run can approve it. */
#include <errno.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/program_file.h"
#include "cli/doctor.h"
#include "cli/library.h"

/* dist/security/marmot.cil lets confined programs write such a file. */
#define SHARED_CONTEXT "system_u:object_r:marmot_shared_t:s0"

void doctor_find_label(struct doctor *d)
{
    char path[PATH_MAX];

    d->is_confined = program_file_find(d->call->argv[0], path) &&
                     (confinement_of_program(path, d->label) ||
                      (d->script[0] != '\0' &&
                       confinement_of_program(d->program, d->label)));
}

void doctor_share(const struct doctor *d, const char *path)
{
    if (d->is_confined && confinement_has_selinux()) {
        (void)setxattr(path, "security.selinux", SHARED_CONTEXT,
                       sizeof SHARED_CONTEXT, 0);
    }
}

/* The supervisor of marmot run is unconfined, and would hide a missing rule. */
int doctor_execute(const struct doctor *d)
{
    char *const *argv = d->call->argv;
    char path[PATH_MAX], entry[LIBRARY_ENTRY_BYTES];
    int rv;

    if (!d->is_confined) {
        return run_command(d->call);
    }
    rv = confinement_enter_on_exec(d->label);
    if (rv == 0 && program_file_find(argv[0], path) &&
        library_preload_entry(entry, sizeof entry) &&
        program_file_needs_filter(path, entry) != NULL) {
        return run_command(d->call);
    }
    if (rv == 0 && library_preload() == 0) {
        execvp(argv[0], argv);
    }
    return cli_fail("cannot run %s with %s: %s", argv[0],
                    confinement_name(d->label), strerror(rv ? -rv : errno));
}

static void withdraw_approvals(struct doctor *d)
{
    json_t *f;
    size_t i;

    json_array_foreach(d->findings, i, f)
    {
        json_t *word = json_object_get(f, "finding");

        if (strcmp(json_string_value(word), doctor_words[FINDING_WORKS]) == 0) {
            json_string_set(word, doctor_words[FINDING_NOTE]);
        }
    }
}

void doctor_confined(struct doctor *d)
{
    char denials[CONFINEMENT_TEXT_BYTES], *rest = denials;

    if (!d->is_confined) {
        return;
    }
    if (!call_has(d->call, "run")) {
        withdraw_approvals(d);
        doctor_say(d, FINDING_UNKNOWN, d->call->argv[0],
                   "try it with marmot doctor -run",
                   "runs with %s, which may keep it from Marmot's library or "
                   "from the node",
                   confinement_name(d->label));
    } else if (d->count[FINDING_WORKS] == 0) {
        confinement_denials(d->label, getpid(), denials);
        for (const char *line; (line = strtok_r(rest, "\n", &rest)) != NULL;) {
            doctor_say(d, FINDING_NOTE, d->program, NULL,
                       "the kernel reports: %s", line);
        }
        doctor_say(d, FINDING_UNKNOWN, d->program, confinement_remedy(d->label),
                   "has made no replicated commit with %s",
                   confinement_name(d->label));
    }
}
