"""The model of the database directory: which identity each name should have."""

import threading
import time

import schema


class Model:
    """Follows the results of chores. Any thread may use it.

    A change is a dictionary from names to their new identities. None means that a
    name is vacant: its file is missing or has no tables."""

    def __init__(self):
        self.identities = dict.fromkeys([schema.MAIN, *schema.TENANTS])
        self.ended = {}  # An identity maps to a time at which it no longer had a name.
        self._doubts = []  # These changes have an unknown outcome.
        self._reserved = set()
        self._lock = threading.RLock()

    def live(self):
        """Returns the names that are not vacant, with their identities."""
        with self._lock:
            return {name: id_ for name, id_ in self.identities.items() if id_}

    def reserve(self, choose):
        """Gives one chore the exclusive use of the names that it chooses.

        choose(used, vacant) receives the tenants that are not reserved, and returns
        a list of names, or None. This method returns the same."""
        with self._lock:
            free = [name for name in schema.TENANTS if name not in self._reserved]
            used = [name for name in free if self.identities[name]]
            names = choose(used, [name for name in free if name not in used])
            self._reserved.update(names or ())
            return names

    def release(self, names):
        with self._lock:
            self._reserved.difference_update(names)

    def apply(self, change):
        with self._lock:
            before = {self.identities[name] for name in change}
            for identity in before - {None, *change.values()}:
                self.ended[identity] = time.time()
            self.identities.update(change)

    def doubt(self, change):
        """Records a change that may take effect until the cluster has settled."""
        with self._lock:
            self._doubts.append(change)

    def resolve(self, found):
        """Applies and returns the doubtful changes that every host shows in full.

        `found` maps each name to a list of its identities on the hosts."""
        with self._lock:
            shown = [
                change
                for change in self._doubts
                if all(set(found[name]) == {new} for name, new in change.items())
            ]
            for change in shown:
                self._doubts.remove(change)
                self.apply(change)
            return shown

    def differences(self, found):
        """Returns the names that have another identity on some host."""
        with self._lock:
            return {
                name: {"expected": identity, "found": found[name]}
                for name, identity in self.identities.items()
                if set(found[name]) != {identity}
            }

    def settle(self):
        """Declares that the remaining doubtful changes did not happen."""
        with self._lock:
            self._doubts.clear()
            self._reserved.clear()
