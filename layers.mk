# The layers of the source tree. The Makefile links each unit test with the
# modules that its own module uses, and scripts/check-layers enforces the rest.

MODULES := base wire archive changes vfs shim hosting import consensus follow pane cli replication node

# The modules that each module may use, in link order.
USES_base        :=
USES_wire        := base
USES_archive     := wire base
USES_changes     := base
USES_vfs         := wire base
USES_shim        := vfs wire base
USES_hosting     := shim vfs wire base
USES_import      := hosting vfs wire base
USES_consensus   := wire base
USES_follow      := vfs wire base
USES_pane        := base
USES_cli         := follow import pane archive changes hosting vfs wire base
USES_replication := vfs wire base
USES_node        := replication cli follow import pane consensus archive changes hosting vfs wire base

# Of the other modules' files and directories, only these may include cli/. They
# are the commands and flags that node/ provides.
USERS_cli := node/main.c node/recover.c node/options node/follow/client.c

# The directories of a module, lowest first. A directory may use those before
# it. Directories joined by "+" may use each other, and "." is the module's own
# directory.
ORDER_archive     := .+released
ORDER_changes     := rows sinks
ORDER_vfs         := search shared file+file/image client+capture+chain
ORDER_shim        := . syscall names preload run
ORDER_hosting     := contract forward role mirror systemd companion
ORDER_consensus   := store transport event .
ORDER_cli         := . changes archive follow dev hosting/host hosting/mirror hosting/paths hosting/units hosting/companion hosting
ORDER_replication := fsm .+copy+lease+commit
ORDER_node        := options core peers changes copy+import transfer sessions+hosting catalog+directory large archive copy/control cluster files follow admin .

# Each of these files belongs to the layer of the directory after its "=".
LOWERED := node/node.h=node/core

# These files hand a command, or a part of one, to a directory above their own.
DISPATCHERS := cli/commands.c cli/import.c cli/singleton.c cli/status.c cli/verify.c

# Each of these is the only header of its directory that others may include.
PUBLIC_HEADERS += node/changes/changes.h cli/changes/changes.h
PUBLIC_HEADERS += node/archive/archiver.h cli/archive/archive.h
PUBLIC_HEADERS += node/follow/followers.h cli/follow/follow.h
PUBLIC_HEADERS += cli/dev/dev.h cli/hosting/setup.h

# An optional feature lives in NAME/, node/NAME/ and cli/NAME/. Code outside the
# features may include only these headers of NAME/. A directory stands for all
# of its headers.
FEATURES := archive changes follow hosting
OFFERS_archive := archive/released/history.h
OFFERS_changes := changes/sinks/url.h
OFFERS_hosting := hosting/contract hosting/mirror/options.h hosting/mirror/path.h
OFFERS_hosting += hosting/mirror/filter.h hosting/mirror/owners.h hosting/mirror/process.h
