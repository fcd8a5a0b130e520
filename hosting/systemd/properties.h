/* The properties of a unit, as systemctl show prints them. Commands get them
 * from unit_read(). The companion must not block, so it starts systemctl itself
 * and parses the output here. Pure. */
#ifndef HOSTING_SYSTEMD_PROPERTIES_H
#define HOSTING_SYSTEMD_PROPERTIES_H

#include <stddef.h>
#include <stdint.h>

#define UNIT_NAME_BYTES 256

/* Each row has a field of struct unit, and the name of its property. */
#define UNIT_PROPERTIES(ROW)                               \
    ROW(id, "Id")                                          \
    ROW(load, "LoadState")                                 \
    ROW(active, "ActiveState")                             \
    ROW(sub, "SubState")                                   \
    ROW(result, "Result")                                  \
    ROW(type, "Type")                                      \
    ROW(job, "Job")                                        \
    ROW(pid, "MainPID")                                    \
    ROW(exit_status, "ExecMainStatus")                     \
    ROW(restarts, "NRestarts")                             \
    ROW(invocation, "InvocationID")                        \
    ROW(cgroup, "ControlGroup")                            \
    ROW(file_state, "UnitFileState")                       \
    ROW(fragment, "FragmentPath")                          \
    ROW(drop_ins, "DropInPaths")                           \
    ROW(source, "SourcePath")                              \
    ROW(triggers, "Triggers")                              \
    ROW(triggered_by, "TriggeredBy")                       \
    ROW(required, "Requires")                              \
    ROW(requisite, "Requisite")                            \
    ROW(binds_to, "BindsTo")                               \
    ROW(required_by, "RequiredBy")                         \
    ROW(requisite_of, "RequisiteOf")                       \
    ROW(bound_by, "BoundBy")                               \
    ROW(consists_of, "ConsistsOf")                         \
    ROW(propagates_stop_to, "PropagatesStopTo")            \
    ROW(wanted_by, "WantedBy")                             \
    ROW(after, "After")                                    \
    ROW(control_pid, "ControlPID")                         \
    ROW(main_start, "ExecMainStartTimestampMonotonic")     \
    ROW(main_exit, "ExecMainExitTimestampMonotonic")       \
    ROW(active_exit, "ActiveExitTimestampMonotonic")       \
    ROW(inactive_enter, "InactiveEnterTimestampMonotonic") \
    ROW(inactive_exit, "InactiveExitTimestampMonotonic")   \
    ROW(persistent, "Persistent")                          \
    ROW(accuracy, "AccuracyUSec")                          \
    ROW(random_delay, "RandomizedDelayUSec")               \
    ROW(accept, "Accept")                                  \
    ROW(restart, "Restart")                                \
    ROW(remain_after_exit, "RemainAfterExit")              \
    ROW(stop_timeout, "TimeoutStopUSec")                   \
    ROW(user, "User")                                      \
    ROW(group, "Group")                                    \
    ROW(more_groups, "SupplementaryGroups")                \
    ROW(dynamic_user, "DynamicUser")                       \
    ROW(no_new_privileges, "NoNewPrivileges")              \
    ROW(capabilities, "CapabilityBoundingSet")             \
    ROW(umask, "UMask")                                    \
    ROW(environment, "Environment")                        \
    ROW(environment_files, "EnvironmentFiles")             \
    ROW(unset_environment, "UnsetEnvironment")             \
    ROW(root_directory, "RootDirectory")                   \
    ROW(root_image, "RootImage")                           \
    ROW(bind_paths, "BindPaths")                           \
    ROW(read_only_bind_paths, "BindReadOnlyPaths")         \
    ROW(search_path, "ExecSearchPath")                     \
    ROW(working_directory, "WorkingDirectory")             \
    ROW(runtime_directory, "RuntimeDirectory")             \
    ROW(state_directory, "StateDirectory")                 \
    ROW(cache_directory, "CacheDirectory")                 \
    ROW(logs_directory, "LogsDirectory")                   \
    ROW(configuration_directory, "ConfigurationDirectory")

/* NOLINTNEXTLINE(bugprone-macro-parentheses) */
#define UNIT_FIELD(field, property) const char *field;

/* A property that the unit lacks is "". The values of a property that appears
 * on several lines are separated by line breaks. */
struct unit {
    const char *name; /* unit_read() was given this name; `id` is no alias. */
    UNIT_PROPERTIES(UNIT_FIELD)
};

/* Parses the lines up to the next empty one in place, and advances *text.
 * Returns false if they do not describe a unit. */
bool properties_parse(char **text, struct unit *out);

/* Copies the next word of a list to `word`, and advances *list. Returns false
 * at the end. */
bool properties_next_word(const char **list, char *word, size_t size);

/* Returns a time such as "1min 30s", rounded up. "infinity" is UINT32_MAX. */
uint64_t properties_seconds(const char *value);

#endif
