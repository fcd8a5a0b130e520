/* How a command starts the supervisors of shim/run/ and hosting/role/. They use
 * the client library's code, so the Makefile links them as one object, of which
 * only this function is visible. */
#ifndef HOSTING_CONTRACT_SUPERVISOR_H
#define HOSTING_CONTRACT_SUPERVISOR_H

#include "hosting/contract/singleton_options.h"

/* Runs the program `argv`, and returns its exit status. If `singleton` is not
 * NULL, the program runs only while this host has that role. A companion passes
 * NULL for `argv`. */
int supervisor_main(const struct singleton_options *singleton,
                    char *const argv[]);

#endif
