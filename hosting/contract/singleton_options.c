#include "hosting/contract/singleton_options.h"

#include "base/flags.h"

#define GRACE_S_MAX 604800

bool singleton_grace_parse(const char *text, unsigned *seconds)
{
    uint64_t value;

    if (!flags_duration(text, 1000, 1, GRACE_S_MAX, &value)) {
        return false;
    }
    *seconds = (unsigned)value;
    return true;
}
