/* The maintenance state of an application, which `marmot stop` begins and
 * `marmot resume` ends. It is a successor of the role (wire/singleton.h), and
 * nodes propose no change of a supervisor that would replace it. Pure. */
#ifndef WIRE_MAINTENANCE_H
#define WIRE_MAINTENANCE_H

#include "wire/singleton.h"

#define SINGLETON_FOR_MAINTENANCE (SINGLETON_FOR_PAUSE - 1)

static inline bool maintenance_is_on(const struct singleton *role)
{
    return role->successor == SINGLETON_FOR_MAINTENANCE;
}

#endif
