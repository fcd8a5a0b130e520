/* Configuration from environment variables. */
#ifndef BASE_ENVIRONMENT_H
#define BASE_ENVIRONMENT_H

#include <stddef.h>

#define ENVIRONMENT_NAME_BYTES 128

/* Commands remove the library from LD_PRELOAD at their start. `marmot doctor`
 * finds the former value in this variable. */
#define ENVIRONMENT_FORMER_PRELOAD "MARMOT_DOCTOR_PRELOAD"

/* Writes the variable of a node flag, such as MARMOT_DB_DIR for "db-dir". */
void environment_name(const char *flag, char out[ENVIRONMENT_NAME_BYTES]);

/* Returns the value of a flag's variable, or NULL if it is unset or empty. */
const char *environment_flag(const char *flag);

/* Replaces each ${NAME} in `text` with its value, and each $${ with ${. Values
 * are not expanded again. Returns a text that the caller frees, or NULL with
 * the cause in `why`. An unset variable is an error. */
char *environment_expand(const char *text, char *why, size_t size);

#endif
