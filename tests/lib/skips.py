"""The reasons for which a test may be skipped. Every other skip is a failure.

A reason counts only if it holds on this machine. The lack of something that the
project's scripts provide is never a reason.

cmocka gives a skip no reason, so its tests are listed by name. `skips.py NAME...`
prints a line for each skipped cmocka test, which begins with SKIP or FAIL.
"""

import errno
import os
import pathlib
import platform
import re
import socket
import subprocess
import sys
import tempfile

import marmot


def not_root():
    """needs root"""
    return os.geteuid() != 0


def no_ipv6():
    """needs IPv6"""
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return True
    return False


def no_access_lists():
    """needs a file system with access control lists"""
    try:
        os.getxattr(tempfile.gettempdir(), "system.posix_acl_access")
    except OSError as error:
        return error.errno == errno.EOPNOTSUPP
    return False


def fewer_runs():
    """needs the default number of runs"""
    return "MARMOT_RUNS" in os.environ


def no_default_route():
    routes = pathlib.Path("/proc/net/route").read_text("ascii").splitlines()
    return all(route.split()[1] != "00000000" for route in routes)


def no_user_namespaces():
    """needs user namespaces"""
    user = None if not_root() else "nobody"
    command = ["unshare", "--map-current-user", "--mount", "true"]
    return subprocess.call(command, user=user, stderr=subprocess.DEVNULL) != 0


def on_debian_12():
    return platform.freedesktop_os_release().get("VERSION_CODENAME") == "bookworm"


def static_node():
    return "INTERP" not in marmot.run(["readelf", "-l", marmot.MARMOT]).stdout


def through_system_calls():
    return bool(os.environ.get("MARMOT_VIA"))


# Each pattern matches the reason that a Python test states.
REASONS = {
    r"(needs?|takes) root|must be superuser": not_root,
    r"^system calls alone |^a failed write has one code": through_system_calls,
    r"^this host has no address but loopback": no_default_route,
    r"^this host has no IPv6": no_ipv6,
    r"^users may not create namespaces": no_user_namespaces,
    r"^a static node ignores": static_node,
    r"^no access lists here": no_access_lists,
    r"Debian 12 does not package": on_debian_12,
}
CMOCKA_TESTS = {
    "nodes_meet_over_ipv6": [no_ipv6],
    "a_program_of_ours_is_found_in_both_versions": [no_ipv6],
    "a_socket_of_version_six_may_speak_four": [no_ipv6],
    "a_mirror_leaves_a_quarter_of_the_watches": [no_user_namespaces],
    "a_mirror_returns_watches_if_none_are_left": [no_user_namespaces],
    "a_container_runs_only_while_its_unit_holds_the_lock": [no_user_namespaces],
    "the_proc_of_another_namespace_is_refused": [no_user_namespaces],
    "somebody_else_is_told_apart": [not_root],
    "every_answer_was_given_in_some_run": [fewer_runs],
    "the_access_list_goes_along": [no_access_lists],
    "the_file_says_what_its_users_may": [not_root],
    "the_new_directory_decides_whether_the_group_writes": [not_root],
    "the_access_list_counts": [not_root, no_access_lists],
    "any_list_means_what_the_kernel_makes_of_it": [not_root, no_access_lists],
    "without_a_file_the_folder_counts": [not_root],
    "who_cannot_be_the_owner_is_named": [not_root, no_access_lists],
    "a_database_that_is_its_own_parked_copy_stays": [not_root],
    "a_new_standby_gets_all_owners_and_modes": [not_root],
    "owners_are_matched_by_name": [not_root],
    "a_standby_reports_an_owner_that_it_cannot_give": [not_root],
    "a_directory_that_cannot_be_changed_is_copied_again": [not_root],
    "root_sets_no_set_id_bit_on_a_file": [not_root],
    "root_follows_only_links_that_root_has_placed": [not_root],
    "root_opens_no_database_through_a_late_link": [not_root],
    "an_unmount_deletes_nothing_and_makes_the_host_unfit": [not_root],
    "a_restarted_mirror_notices_an_unmount": [not_root],
    "a_mount_that_is_missing_at_the_start_is_reported": [not_root],
    "a_second_mount_of_the_same_disk_works": [not_root],
    "another_file_system_is_reported_with_its_remedy": [not_root],
    "owners_and_modes_count_also_in_a_private_directory": [not_root],
    "a_missing_file_belongs_to_those_that_can_create_it": [not_root],
    "every_link_on_the_way_counts": [not_root],
}


def expected(reason):
    return any(re.search(text, reason) and holds() for text, holds in REASONS.items())


def cmocka_line(name):
    for holds in CMOCKA_TESTS.get(name, ()):
        if holds():
            return f"SKIP {name}: {holds.__doc__}"
    return f"FAIL {name}: unexpected skip"


if __name__ == "__main__":
    print(*map(cmocka_line, sys.argv[1:]), sep="\n")
