/* Keeps a singleton's role for this host while marmot connect restarts the
 * companion. A standby would otherwise run the application with other -files.
 *
 * The application is stopped for maintenance, after which the role prefers its
 * last host. A file in /run records the role's generation, so that a repetition
 * of a killed command continues. A function that returns false has printed the
 * reason. */
#ifndef CLI_HOSTING_UNITS_RESERVATION_H
#define CLI_HOSTING_UNITS_RESERVATION_H

/* Returns true if a killed command has left a reservation, and nobody has
 * resumed the application since. `role` names the database of its role. */
bool reservation_find(const char *application, const char *role);

bool reservation_begin(const char *application, const char *role);

/* Does nothing without a reservation. The companion must have been started. */
bool reservation_end(const char *application);

#endif
