#include <stdlib.h>
#include <string.h>

#include "cli/commands.h"
#include "cli/internal.h"

const char *call_value(const struct call *c, const char *name)
{
    for (unsigned i = c->flag_count; i-- > 0;) {
        if (strcmp(c->flags[i].row->text.name, name) == 0) {
            return c->flags[i].value;
        }
    }
    return NULL;
}

bool call_has(const struct call *c, const char *name)
{
    return call_value(c, name) != NULL;
}

bool call_selects_state(const struct call *c)
{
    return call_has(c, "at") || call_has(c, "txid") || call_has(c, "history");
}

void call_close(struct call *c)
{
    while (c->flag_count > 0) {
        free(c->flags[--c->flag_count].value);
    }
    free(c->flags);
}
