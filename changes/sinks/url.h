/* The values of -publish: their options, and how to show them without their
 * secrets. */
#ifndef SINKS_URL_H
#define SINKS_URL_H

#include <stddef.h>
#include <stdint.h>

/* The node passes the URL to `marmot post` and marmot-nats in this variable,
 * because every user of the host can read a command line. */
#define URL_VARIABLE "MARMOT_PUBLISH_URL"

/* Returns the URL from URL_VARIABLE, or `argument` if that is not set. */
const char *url_of_program(const char *argument);

/* Returns true if the value begins with "debezium+": the receiver gets only
 * row events. */
bool url_is_strict(const char *url);
/* Returns the value without that prefix. */
const char *url_target(const char *url);
bool url_is_exec(const char *url);

/* Returns the decoded value of `tables=` in the query, or NULL if there is
 * none. The caller frees it. */
char *url_tables(const char *url);

/* Writes the value without anything that may be secret: user names, passwords,
 * the path of an HTTP URL, and the query except for `tables=`. A command is
 * shown without the user names and passwords of the URLs in it. */
void url_show(const char *url, char *out, size_t size);

/* Returns a hash that tells receivers apart in public output. It does not
 * depend on passwords, so it cannot be used to test guesses of them. */
uint64_t url_public_id(const char *url);

#endif
