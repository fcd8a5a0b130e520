/* Values of flags, for options.c: each function returns 0, or -1 with a line
 * that names the flag. */
#ifndef NODE_OPTIONS_VALUES_H
#define NODE_OPTIONS_VALUES_H

#include "base/addresses.h"
#include "base/typos.h"
#include "node/options/options.h"
#include "node/options/table.h"

struct parse {
    struct options *o;
    char *why;
    size_t why_size;
    const char *config;           /* the value of -config; NULL */
    const struct node_flag *flag; /* This flag is being parsed. */
    uint64_t given;              /* These node_flag_bit()s override the file. */
    char advertise[ADDRESS_MAX]; /* Its default port is that of -bind. */
};

/* Write the line; returns -1. */
int options_bad(struct parse *p, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* One flag; `value` may be NULL for a switch. */
int options_take(struct parse *p, const struct node_flag *flag,
                 const char *value);
/* Returns the field of p->o that p->flag sets. */
void *options_destination(const struct parse *p);

/* Refuses a value of p->flag with a typing mistake (base/typos.h). */
int options_check_typos(struct parse *p, const char *text,
                        enum value_kind kind);
int options_parse_number(struct parse *p, const char *flag, const char *text,
                         uint64_t min, uint64_t max, uint64_t *out);
/* A host without a port gets `port`. `out` holds ADDRESS_MAX bytes. */
int options_copy_address(struct parse *p, const char *flag, const char *text,
                         const char *port, char *out);
int options_add_member(struct parse *p, uint64_t id, const char *address,
                       bool replica);

typedef int options_take_fn(struct parse *p, const char *text);

/* The types of values. A choice stores the position of the word in the flag's
 * text, such as 1 for "on" in "off|on". */
options_take_fn options_take_switch, options_take_choice, options_take_number,
    options_take_size, options_take_duration, options_take_path,
    options_take_address, options_take_address_or_none;
/* The flags with a syntax of their own. */
options_take_fn options_take_db, options_take_exclude, options_take_socket_dir,
    options_take_subdirs, options_take_file_changes,
    options_take_unconnected_dir, options_take_advertise,
    options_take_bootstrap, options_take_join, options_take_peers,
    options_take_role, options_take_skip, options_take_publish,
    options_take_archive_url, options_take_restore, options_take_exec,
    options_take_metrics;

/* Takes the variables of the flags that are not in p->given, and adds them. */
int options_read_variables(struct parse *p);

/* The checks between flags. */
int options_check_peers(struct parse *p);
int options_check_changes(struct parse *p);
int options_check_archive(struct parse *p);
int options_check_directories(struct parse *p);

void options_close_changes(struct options *o);

#endif
