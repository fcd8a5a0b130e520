/* What marmot upgrade checks and prints before it changes anything. */
#ifndef CLI_HOSTING_UPGRADE_CHECKS_H
#define CLI_HOSTING_UPGRADE_CHECKS_H

struct call;
struct release;

/* Returns true if the selected node may get `release`, and otherwise prints the
 * reason. `restarts` is set if the command will restart the node. */
bool upgrade_check_node(const struct call *c, const struct release *release,
                        bool restarts);

#endif
