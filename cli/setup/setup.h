/* The commands that set up a host. They write ordinary files and call
 * systemctl.
 *
 *   init.c          init, join, token
 *   connect.c       connect
 *   disconnect.c    disconnect
 *   upgrade.c       upgrade, uninstall
 *   token.c         what a new host needs to know
 *   peers.c         the listed hosts, and which of them this one is
 *   selection.c     which node of this host a command means
 *   neighbours.c    the ports and secrets of the host's other nodes
 *   settings.c      the text of the node's configuration
 *   install.c       the files of a release
 *   node_service.c  the node's unit, and waiting for the node
 *   unit.c          an application's unit
 *   drop_in.c       the text that connects such a unit
 *   connection.c    the record of a connected unit
 *   placement.c     comparing and moving database files
 *   mirrored.c      the directories of -files
 *   proof.c         a test commit from within a unit
 *   system.c        files, programs and users
 *
 * A command keeps no journal. Each step is atomic and does nothing if its
 * result exists, so repeating an interrupted command completes it. */
#ifndef CLI_SETUP_SETUP_H
#define CLI_SETUP_SETUP_H

#include "cli/internal.h"

/* Prepares the process, and runs the command's step. Returns the exit status.
 */
int setup_run(const struct call *c);

/* The steps. Each returns false after a message. */
bool setup_init(const struct call *c);
bool setup_join(const struct call *c);
bool setup_token(const struct call *c);
bool setup_connect(const struct call *c);
bool setup_disconnect(const struct call *c);
bool setup_upgrade(const struct call *c);
bool setup_uninstall(const struct call *c);

#endif
