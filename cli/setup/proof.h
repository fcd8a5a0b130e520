/* Proves that a service can commit. For one start, a drop-in replaces the
 * service's commands with a test commit, which therefore has the service's
 * user, environment and restrictions. */
#ifndef CLI_SETUP_PROOF_H
#define CLI_SETUP_PROOF_H

#include <stdbool.h>

struct connection;

/* The service runs: marmot connect -PROOF_FLAG VFS PATH */
#define PROOF_FLAG "test-commit"

/* Commits the unchanged user_version of the database through `vfs`. Returns an
 * exit status. */
int proof_commit(const char *vfs, const char *path);

/* Runs the test in the stopped service, through marmot run if `supervised` is
 * set. Prints the result, or the reason for false. */
bool proof_run(const struct connection *c, bool supervised);

#endif
