/* This file has one function, so that a test can link its own instead and act
 * as an earlier or a later release. */
#include "wire/features.h"

uint64_t features_supported(void)
{
    return FEATURES_BASE | FEATURE_NAME_RESERVATIONS | FEATURE_TENURES |
           FEATURE_PARTS_FILES;
}
