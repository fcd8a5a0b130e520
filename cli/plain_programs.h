/* Finds the programs that have a database open without Marmot.
 *
 * The node sees only one holder of a file's lock, and can examine only the
 * processes of its own user. A command of root on the same host sees them all.
 */
#ifndef CLI_PLAIN_PROGRAMS_H
#define CLI_PLAIN_PROGRAMS_H

#include <jansson.h>

struct call;

/* Adds them to the `programs` of each database in a status document, with the
 * method "none". Does nothing if the node is on another host. */
void plain_programs_add(const struct call *c, json_t *status);

#endif
