/* marmot dashboard prints a link that opens the dashboard with the key. */
#ifndef CLI_DASHBOARD_H
#define CLI_DASHBOARD_H

struct call;

int dashboard_command(const struct call *c);

#endif
