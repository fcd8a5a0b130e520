/* The health line and the conditions in `marmot status`. */
#ifndef CLI_STATUS_HEALTH_H
#define CLI_STATUS_HEALTH_H

#include <jansson.h>

/* Prints why /health fails, and nothing if it passes. That is normal for a
 * standby, so it gets the line only with `all`. */
void status_print_health(const json_t *health, const json_t *verdict, bool all);

/* Prints a line for each condition, or with `all` for each of its messages. */
void status_print_conditions(const json_t *health, bool all);

/* Prints a remedy if a database in a container's volume cannot be written. */
void status_print_volume_advice(const json_t *document);

#endif
