/* `marmot status` of a node that is still looking for its cluster. */
#include <stdio.h>

#include "cli/internal.h"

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
