/* Recognizes the shadow tables in which virtual tables store their content.
 *
 * Only a module knows its shadow tables, and the node does not load the
 * application's modules, so the common ones are listed here. The tables of an
 * unknown module count as user tables, because a wrong guess would lose rows.
 */
#ifndef ROWS_SHADOW_H
#define ROWS_SHADOW_H

/* Returns true if `table` belongs to the virtual table `owner`, whose CREATE
 * VIRTUAL TABLE statement is `sql`. */
bool shadow_is_owned(const char *owner, const char *sql, const char *table);

#endif
