#include "node/options/hide.h"

#include <string.h>

#include "changes/sinks/url.h"

/* `offset` is where the URL begins in the argument. */
static void hide(char **argument, size_t offset)
{
    char *original = *argument, *copy = strdup(original);
    size_t size = strlen(original) + 1 - offset;

    if (copy != NULL) {
        memset(original + offset, 0, size);
        url_show(copy + offset, original + offset, size);
        *argument = copy;
    }
}

void options_hide_secrets(int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        size_t dashes = strspn(argv[i], "-");
        const char *name = argv[i] + dashes;
        if (dashes > 0 && strncmp(name, "publish=", strlen("publish=")) == 0) {
            hide(&argv[i], dashes + strlen("publish="));
        } else if (dashes > 0 && strcmp(name, "publish") == 0 && i + 1 < argc) {
            hide(&argv[++i], 0);
        }
    }
}
