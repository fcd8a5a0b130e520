/* Names the directories in which the running application has stored files that
 * other hosts do not get, with the remedy.
 *
 * A container engine is slow to ask, so the samples are judged only if they
 * have changed, if the last inspection has found a file, and every few minutes.
 * The memo keeps the files that were found, because newer samples can displace
 * them.
 */
#include <string.h>
#include <time.h>
#include <xxhash.h>

#include "base/escape.h"
#include "base/json_fields.h"
#include "cli/hosting/companion/inspector.h"
#include "cli/hosting/units/data_directory.h"
#include "cli/hosting/units/stored_samples.h"
#include "hosting/contract/mirror_control.h"

#define AGAIN_S 300
#define REMEMBERED_MAX 8u
/* The supervisor puts a few words before the text. */
#define TEXT_BYTES (SINGLETON_PROBLEM_BYTES - 48)

/* Describes the first `count` directories. */
static const char *describe(const struct application *a,
                            const struct strings *directories, unsigned count,
                            const char *arguments)
{
    struct strings places = {0}, flags = {0};

    for (unsigned k = 0; k < count; k++) {
        strings_add(&places, directories->items[k]);
        strings_add(&flags, data_directory_flag(MIRROR_FLAG_FILES,
                                                directories->items[k]));
    }
    return application_count_singletons(a) < a->n_units
               ? kept_format(
                     "%s. Use shared storage, or repeat marmot connect with "
                     "-singleton and -files DIR, or with -local DIR",
                     strings_join(&places, ", "))
               : kept_format(
                     "%s. For a cache, use -local in place of -files. On each "
                     "host, beginning with the active one, run: "
                     "marmot connect -add %s %s",
                     strings_join(&places, ", "), strings_join(&flags, " "),
                     arguments);
}

/* Half a command would be harmful, so the later directories wait. */
static const char *describe_all(const struct application *a,
                                const struct stored_places *found,
                                const char *arguments)
{
    const struct strings *directories = &found->directories;

    for (unsigned count = directories->count; count > 0; count--) {
        const char *text = describe(a, directories, count, arguments);

        if (strlen(text) < TEXT_BYTES) {
            return text;
        }
    }
    if (directories->count > 0) {
        return kept_format(
            "%.250s. Repeat marmot connect with -dry-run for the flags",
            directories->items[0]);
    }
    return found->beside_code.count == 0
               ? ""
               : kept_format(
                     "%.150s. Its directory has code, and must not be "
                     "mirrored. "
                     "Move the file, or if other hosts do not need it, repeat "
                     "marmot connect with -local FILE",
                     found->beside_code.items[0]);
}

/* JSON takes only UTF-8, so a file with another name is not remembered. */
static json_t *list_evidence(const struct stored_places *found)
{
    struct strings files = {0};
    json_t *all = json_array();

    strings_add_all(&files, &found->files);
    strings_add_all(&files, &found->beside_code);
    strings_add_all(&files, &found->young);
    for (unsigned k = 0; k < files.count && k < REMEMBERED_MAX; k++) {
        json_array_append_new(all, json_string(files.items[k]));
    }
    return all;
}

/* Returns true if it has found files. */
static bool check_samples(struct inspector *i, bool of_role)
{
    const char *stored = of_role ? "role_stored" : "stored";
    const char *stamped = of_role ? "role_samples" : "samples";
    const struct application *a = i->application;
    struct findings *out = i->out;
    json_t *memo = i->memo;
    const json_t *before = json_object_get(memo, stored);
    const struct service *services;
    struct strings samples = stored_samples_read(of_role), known = {0};
    const char *all = strings_join(&samples, "\n");
    json_int_t stamp = XXH32(all, strlen(all), 0) + time(NULL) / AGAIN_S;
    struct stored_places found;
    unsigned count;

    for (size_t k = 0; k < json_array_size(before); k++) {
        strings_add(&known, json_string_value(json_array_get(before, k)));
    }
    if (known.count == 0 &&
        (samples.count == 0 ||
         (stamp == field_integer(memo, stamped) && !i->order->is_drill))) {
        return false;
    }
    services = inspector_read_services(i, &count);
    if (count == 0) {
        return false;
    }
    found = stored_samples_judge(a, services, count, &known, &samples);
    snprintf(
        out->local_files, TEXT_BYTES, "%s",
        describe_all(a, &found,
                     data_directory_flag(services[0].name, found.connected)));
    escape_text(out->local_files, TEXT_BYTES);
    json_object_set_new(memo, stored, list_evidence(&found));
    json_object_set_new(memo, stamped,
                        json_integer(out->local_files[0] == '\0' ? stamp : 0));
    return out->local_files[0] != '\0';
}

/* The files of a unit with -only-one come first, because they degrade the
 * verdict as those of a singleton do. */
void inspector_check_files(struct inspector *i)
{
    unsigned singletons = application_count_singletons(i->application);
    bool on_all_hosts = singletons < i->application->n_units;

    i->out->has_role_files = singletons > 0 && check_samples(i, on_all_hosts);
    if (on_all_hosts && !i->out->has_role_files) {
        (void)check_samples(i, false);
    }
}
