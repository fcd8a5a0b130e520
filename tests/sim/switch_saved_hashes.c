/* node/copy/saved_hashes.c for databases of any size, because the simulated
 * ones have only a few pages. This object replaces the product's at the link.
 */
#define DATABASE_BYTES_MIN 1u
#define LARGE_BYTES 1u
#include "node/copy/saved_hashes.c" /* NOLINT(bugprone-suspicious-include) */
