/* The commands that set up a host. They write ordinary files and call
 * systemctl.
 *
 *   init.c          init, join, token
 *   connect.c       connect
 *   disconnect.c    disconnect
 *   exec.c          exec
 *   upgrade.c       upgrade, uninstall
 *   token.c         what a new host needs to know
 *   peers.c         the listed hosts, and which of them this one is
 *   selection.c     which node of this host a command means
 *   neighbours.c    the ports and secrets of the host's other nodes
 *   settings.c      the text of the node's configuration
 *   install.c       the files of a release
 *   node_service.c  the node's unit, and waiting for the node
 *   plan*.c         the application that connect is asked for
 *   members.c       which units belong together
 *   service.c       how a service gets Marmot
 *   drop_in.c       the text that does so
 *   edits.c         the files that connect writes
 *   connected.c     the applications that are connected
 *   unit.c          questions and commands to systemd
 *   interruption.c  stopping units, and starting them again
 *   variables.c     a service's environment
 *   app_path.c      an application's path in the configuration
 *   hosting.c       giving paths to the node, and taking them back
 *   placement.c     comparing and moving database files
 *   mirrored.c      the directories of -files
 *   proof.c         a test commit from a copy of a unit
 *   list.c          texts that last until the command exits
 *   system.c        files, programs and users
 *
 * Each step is atomic and does nothing if its result exists, so repeating an
 * interrupted command completes it. */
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
bool setup_exec(const struct call *c);
bool setup_upgrade(const struct call *c);
bool setup_uninstall(const struct call *c);

#endif
