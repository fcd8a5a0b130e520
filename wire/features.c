/* This file has one function, so that a test can link its own instead and act
 * as an earlier or a later release. */
#include "wire/features.h"

uint64_t features_supported(void)
{
    return FEATURE_EARLY_RETURN | FEATURE_CATALOG | FEATURE_APPLICATIONS |
           FEATURE_REPORT_CHANGES | FEATURE_KEYED_EVENTS | FEATURE_DURABLE |
           FEATURE_FILE_NAMES | FEATURE_PAGE_COPY | FEATURE_EXTENSION |
           FEATURE_FILES | FEATURE_SINGLETON_HOSTS | FEATURE_VACANCIES |
           FEATURE_EPOCHS | FEATURE_MAINTENANCE | FEATURE_FORMER_NAMES |
           FEATURE_REPLACE_HOLDER | FEATURE_CHMOD;
}
