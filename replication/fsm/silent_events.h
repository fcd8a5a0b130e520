/* The events of a temporary state machine that replays a part of the log. */
#ifndef REPLICATION_FSM_SILENT_EVENTS_H
#define REPLICATION_FSM_SILENT_EVENTS_H

#include "replication/fsm/state_machine.h"

/* Returns handlers that do nothing. The caller replaces those that it needs. */
struct machine_events machine_silent_events(void *data);

#endif
