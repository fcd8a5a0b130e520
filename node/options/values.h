/* Values of flags, for options.c: each function returns 0, or -1 with a line
 * that names the flag. */
#ifndef NODE_OPTIONS_VALUES_H
#define NODE_OPTIONS_VALUES_H

#include "base/addresses.h"
#include "cli/commands.h"
#include "node/options/options.h"

struct parse {
    struct options *o;
    char *why;
    size_t why_size;
    const char *config;          /* the value of -config; NULL */
    uint64_t given;              /* places in node_flags: 1 << F_BIND */
    char advertise[ADDRESS_MAX]; /* Its default port is that of -bind. */
};

/* Write the line; returns -1. */
int options_bad(struct parse *p, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Returns true if the flag takes a list with commas. */
bool options_is_list(enum node_flag flag);

/* One flag; `value` may be NULL for a switch. */
int options_take(struct parse *p, enum node_flag flag, const char *value);

int options_parse_number(struct parse *p, const char *flag, const char *text,
                         uint64_t min, uint64_t max, uint64_t *out);
int options_parse_bool(struct parse *p, const char *flag, const char *text,
                       bool *out);
/* See flags_size() and flags_duration() in base/flags.h. */
int options_parse_size(struct parse *p, const char *flag, const char *text,
                       uint64_t min, uint64_t max, uint64_t *out);
int options_parse_duration(struct parse *p, const char *flag, const char *text,
                           uint64_t unit_ms, uint64_t min, uint64_t max,
                           uint64_t *out);
/* A host without a port gets `port`. `out` holds ADDRESS_MAX bytes. */
int options_copy_address(struct parse *p, const char *flag, const char *text,
                         const char *port, char *out);
/* bootstrap.c */
int options_take_bootstrap(struct parse *p, const char *text);
int options_add_member(struct parse *p, uint64_t id, const char *address,
                       bool replica);
/* -join; and -peers, with what it excludes and implies (peers.c). */
int options_take_join(struct parse *p, const char *text);
int options_take_peers(struct parse *p, const char *text);
int options_check_peers(struct parse *p);
/* pane.c */
int options_take_pane(struct parse *p, enum node_flag flag, const char *arg);
/* bounds.c */
int options_take_bound(struct parse *p, enum node_flag flag, const char *arg);
/* -changes, -changes-keep, -changes-skip (changes.c). */
int options_take_changes(struct parse *p, enum node_flag flag, const char *arg);
int options_check_changes(struct parse *p);
void options_close_changes(struct options *o);
/* archive.c */
int options_take_archive(struct parse *p, enum node_flag flag, const char *arg);
int options_check_archive(struct parse *p);

/* role.c: -role, -lead and -write-through. */
int options_take_role(struct parse *p, enum node_flag flag, const char *arg);
int options_check_witness(struct parse *p);

#endif
