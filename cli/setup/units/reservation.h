/* Keeps a singleton's role for this host while marmot connect restarts the
 * companion. A standby would otherwise run the application with other -files.
 *
 * The application is stopped for maintenance, after which the role prefers its
 * last host. A file in /run records that, so that a repetition of a killed
 * command resumes it. A function that returns false has printed the reason. */
#ifndef CLI_SETUP_UNITS_RESERVATION_H
#define CLI_SETUP_UNITS_RESERVATION_H

#include <stdbool.h>

bool reservation_exists(const char *application);

/* Does nothing if the reservation exists. */
bool reservation_begin(const char *application);

/* Does nothing unless it exists. The companion must have been started. */
bool reservation_end(const char *application);

#endif
