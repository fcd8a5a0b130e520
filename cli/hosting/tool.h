/* Lets `marmot exec` take the place of a stopped singleton, so that its changes
 * to mirrored files count (hosting/contract/tool_control.h). */
#ifndef CLI_HOSTING_TOOL_H
#define CLI_HOSTING_TOOL_H

#include "hosting/companion/application.h"

/* Call this before the tool's program is executed. If the application is
 * stopped, it returns in a child process, and sets *instance to the value of
 * MARMOT_SINGLETON. The parent exits with that child once the files are
 * mirrored. Otherwise *instance becomes NULL. Returns false after a message. */
bool tool_begin(const struct application *a, const char **instance);

#endif
