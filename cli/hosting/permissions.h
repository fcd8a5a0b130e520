/* Closes the selected node's files to other users.
 *
 * The primary group of the node's user can be one that many accounts have, such
 * as nogroup. It never gets the secrets. It gets the directories of databases
 * only if the node has an account of its own, or a connected service has
 * another user. The node's file in /etc/tmpfiles.d records the modes, and an
 * administrator who edits it takes them over. */
#ifndef CLI_HOSTING_PERMISSIONS_H
#define CLI_HOSTING_PERMISSIONS_H

#include "hosting/systemd/system.h"

/* Creates the node's directories for `user`, and gives all files the
 * permissions that suit the connected applications. That includes SELinux's
 * labels. Warns if other users could read a secret. Prints the reason for
 * false. */
bool permissions_update(const struct account *user);

/* Removes the file in /etc/tmpfiles.d. */
bool permissions_forget(void);

#endif
