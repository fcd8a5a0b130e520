/* The commands that set up a host. They write ordinary files and call
 * systemctl.
 *
 *   init.c          init, join, token
 *   connect.c       connect
 *   disconnect.c    disconnect
 *   exec.c          exec
 *   upgrade.c       upgrade
 *   uninstall.c     uninstall
 *   selection.c     which node of this host a command means
 *   plan*.c         the application that connect is asked for
 *   new_node.c      the files that init and join write
 *   permissions.c   which users can reach the node's files
 *   edits.c         the files that connect writes
 *   units/          how services and containers get Marmot
 *   paths/          how databases and mirrored directories reach the node
 *   host/           the release, and the node's configuration and unit
 *
 * Each step is atomic and does nothing if its result exists, so repeating an
 * interrupted command completes it. */
#ifndef CLI_HOSTING_SETUP_H
#define CLI_HOSTING_SETUP_H

#include "cli/internal.h"

/* A repeated command begins a line with this, and scripts match it. */
#define SETUP_UNCHANGED "Nothing to change. "

/* Prepares the process, and runs the command's step. Returns the exit status.
 */
int setup_run(const struct call *c);

/* marmot compose-unit (units/compose_group.h). */
int setup_compose_unit(const struct call *c);

/* The steps. Each returns false after a message. */
bool setup_init(const struct call *c);
bool setup_join(const struct call *c);
bool setup_token(const struct call *c);
bool setup_connect(const struct call *c);
bool setup_disconnect(const struct call *c);
bool setup_exec(const struct call *c);
bool setup_upgrade(const struct call *c);
bool setup_uninstall(const struct call *c);

#endif
