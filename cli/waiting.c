/* Commands on a node that is still starting or looking for its cluster. */
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json_fields.h"
#include "cli/commands.h"
#include "cli/internal.h"

#define POLL_US 100000u
#define SILENT_MS 2000u

/* A node that is replaying a long log may answer late, so this request has the
 * command's timeout. */
static bool is_starting(const struct call *c)
{
    struct call quiet = *c;
    json_t *info;
    bool starting;

    quiet.quiet = true;
    info = http_get(&quiet, "/info", false);
    starting = field_is_true(info, "starting");
    json_decref(info);
    return starting;
}

void waiting_for_start(const struct call *c)
{
    bool waits = (c->command->traits & COMMAND_WAITS) != 0 && !call_has(c, "o");
    uint64_t began_ms = clock_ms();
    bool announced = false;

    while (waits && is_starting(c)) {
        uint64_t waited_ms = clock_ms() - began_ms;

        if (waited_ms >= c->timeout_s * UINT64_C(1000)) {
            cli_fail(
                "warning: the node is still starting. Raise -timeout to wait "
                "longer");
            return;
        }
        if (waited_ms >= SILENT_MS && !announced) {
            fputs("Waiting for the node to finish starting.\n", stderr);
            announced = true;
        }
        usleep(POLL_US);
    }
}

bool waiting_print(const json_t *document)
{
    const json_t *waiting = json_object_get(document, "waiting");
    const json_t *missing = json_object_get(waiting, "missing");
    char room[32];
    json_t *host;
    size_t i;

    if (waiting == NULL) {
        return false;
    }
    printf("waiting: this node has no cluster yet\nhealth: starting: %s\n",
           show_text(json_object_get(document, "health"), "why", room));
    json_array_foreach(missing, i, host)
    {
        printf("missing: %s\n", json_string_value(host));
    }
    if (json_array_size(missing) > 0) {
        puts(
            "Start Marmot on the missing hosts. If it is running there, check "
            "the names, the firewall and the secret.");
    }
    return true;
}
