/* The node's flags. A row has the help text, type, bounds and destination. */
#ifndef NODE_OPTIONS_TABLE_H
#define NODE_OPTIONS_TABLE_H

#include <stddef.h>
#include <stdint.h>

#include "cli/commands.h"

#define NODE_FLAGS_MAX 63

struct parse;

struct node_flag {
    struct flag text;
    /* Parses and stores a value (values.h). NULL ignores the value. */
    int (*take)(struct parse *p, const char *text);
    size_t offset, size; /* They locate the destination in struct options. */
    size_t given; /* The flag sets the bool at this offset, unless it is 0. */
    uint64_t min, max;     /* For a duration, they count milliseconds. */
    uint64_t unit_ms;      /* The destination counts this unit. */
    uint64_t bare_unit_ms; /* A bare number counts this unit; 0 refuses it. */
    const char *port;      /* An address without a port gets this one. */
    bool list;             /* The value is a list with commas. */
    bool repeatable;
    bool of_host;  /* marmot token does not pass it on to other hosts. */
    bool one_time; /* Only the command line may have the flag. */
};

/* The name of the last row is NULL. */
extern const struct node_flag node_flags[];

/* Returns NULL for an unknown name. */
const struct node_flag *node_flag_find(const char *name);
bool node_flag_is_of_host(const char *name);
/* Returns the texts of all rows, for cli/. */
const struct flag *node_flag_texts(void);

static inline uint64_t node_flag_bit(const struct node_flag *flag)
{
    return UINT64_C(1) << (flag - node_flags);
}

#endif
