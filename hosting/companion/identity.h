/* Makes a companion's supervisor give up root. */
#ifndef HOSTING_COMPANION_IDENTITY_H
#define HOSTING_COMPANION_IDENTITY_H

#include "hosting/companion/application.h"

/* Changes to the application's user and groups, if this process is root. With
 * -forward, it can still open a port below 1024. Prints why it returns false.
 */
bool identity_assume(const struct application *a);

#endif
