/* The text of the configuration that marmot init and join write. The functions
 * return texts that the caller frees. */
#ifndef CLI_HOSTING_HOST_SETTINGS_H
#define CLI_HOSTING_HOST_SETTINGS_H

struct host_node;

/* Returns the lines that all hosts of a new cluster share. `archive` may be
 * NULL. `port` is the first port of a named node, or 0 for the default node. */
char *settings_recommended(char *const hosts[], int count, const char *archive,
                           unsigned port);

/* The settings that differ between hosts. */
struct own_settings {
    const char *bind;
    const char *advertise, *role; /* They may be NULL. */
    bool has_archive_keys;
    bool is_read_only; /* It refuses writes as a replica. */
};

/* Returns a whole configuration. */
char *settings_compose(const struct host_node *n, const char *shared,
                       const struct own_settings *own);

bool settings_are_of_witness(const char *text);

/* Returns `shared` without the settings that need databases. */
char *settings_for_witness(const char *shared);

/* Returns true if settings_compose() has written `text`, edited or not. */
bool settings_are_ours(const char *text);

/* Returns the lines of `text` that do not belong to one host. Of the
 * addresses for monitoring and for a named node's pane, the ports remain. */
char *settings_shared(const char *text, bool is_named,
                      bool (*is_host_flag)(const char *name));

/* Returns the first value of `name` that begins with `prefix`, or NULL. */
char *settings_get(const char *text, const char *name, const char *prefix);

/* Returns `text` with `value` in place of the first such value, or in a new
 * line. A NULL `value` removes the line. */
char *settings_set(const char *text, const char *name, const char *prefix,
                   const char *value);

#endif
