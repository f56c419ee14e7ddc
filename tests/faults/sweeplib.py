"""Runs a scenario with one fault at a time, and checks the outcome. README.md lists the checks."""

import errno
import os
from collections import Counter

from injectlib import faults_of, traced
from sandboxlib import DEADLINE_S, DISCONNECTED, ApiError, read, until
from waiting import NotYet, wait_for

# The exceptions to the checks, as patterns for a fault's stack.
# libuv aborts if the kernel has no memory for a watch. So does a thread that cannot return from another
# network namespace. libraft 0.22.1 crashes if it cannot list its directory after a snapshot.
MAY_EXIT = r":epoll_ctl:libuv|^shoald:setns:netns_leave|:(openat|newfstatat|getdents64):libuv$"
# A manager exits with EX_IOERR if it cannot write its Raft log. libraft's own functions have no names.
IN_LIBRAFT = r":io_submit:|:(libuv)?$|:(libuv<)?disk_"
# libraft ignores a snapshot that it cannot look up. The manager then refuses to start without it.
MAY_NEED_RESTART = r":statx:libuv$"
# The call is on the client's own connection, so no message can reach the client.
MAY_DISCONNECT = (r":(accept4?|send\w+|writev?|epoll_ctl):(libmicrohttpd|.*(http|hijack|listen))"
                  r"|http_hijack_queue|on_upgrade")
# The removal itself has failed. The next daemon removes what is left.
MAY_LEAVE_FILES = r":(unlink|unlinkat|rmdir):|dir_remove"
# These libraries and programs report a failure in their own words. confine_calls() has a static libseccomp.
OWN_WORDS = r":(libsqlite3|libcurl|libseccomp)|^nft:|:confine_calls|:fallocate:disk_init"
# A command that cannot be executed gives status 400 and exit code 126, whatever the reason.
MAY_BLAME_REQUEST = r"[:<]init_(finish|restrict)"
# After these failures, a success is checked again with a new daemon.
STORES = r"^shoald:(pwrite|f(data)?sync|rename|io_submit)"


class Sweep:
    """Keeps one sandbox for as long as its checks pass."""

    def __init__(self, scenario_class):
        self.scenario_class, self.scenario = scenario_class, None

    def open(self):
        """Creates the sandbox. A run without a fault yields the result and the inventory that all others must match."""
        self.scenario = scenario = self.scenario_class()
        self.box, self.log_start = scenario.box, 0
        scenario.setup()
        scenario.prepare()
        scenario.run()
        scenario.settle()
        self.box.wait_idle()
        self.result = self.wait_result(scenario.expected, scenario.expected)
        scenario.undo()
        self.baseline = until("the inventory is stable", self.stable_inventory)
        # SQLite keeps the descriptor of a closed second connection for the next one.
        self.baseline.update([name for name in self.baseline if name.startswith("descriptor") and name.endswith(".db")])
        self.baseline["descriptor /"] += 1  # libuv's spare descriptor, once it has been used after EMFILE
        if self.box.get("/info")["Swarm"]["LocalNodeState"] == "active":
            self.baseline["descriptor raw socket"] = 2  # for tunnel probes, from the first usage report on

    def close(self):
        if self.scenario:
            self.scenario = None
            self.box.close()

    def inventory(self):
        self.box.wait_idle()
        return self.box.inventory(self.scenario.changes_rules)

    def stable_inventory(self):
        first = self.inventory()
        return first == self.inventory() and first

    def list_faults(self):
        """Two runs are recorded, so that the calls of the daemon's periodic work drop out."""
        self.open()
        return faults_of(self.record() & self.record())

    def record(self):
        error, calls = self.run_traced(None)
        assert not error
        self.check_result()
        self.scenario.undo()
        self.check_leaks()
        return Counter(calls)

    def run_traced(self, fault):
        """Returns the operation's error or None, and the output of fault-tool."""
        error = None
        self.scenario.prepare()
        self.box.wait_idle()
        with traced(self.box, self.scenario.programs, fault) as output:
            try:
                self.scenario.run()
            except (ApiError, *DISCONNECTED) as raised:
                error = raised
            else:
                self.scenario.settle()
        return error, output

    def inject(self, fault):
        """Returns the outcome as a word. Raises an exception if a check fails; the sandbox must then be closed."""
        if not self.scenario:
            self.open()
        box, scenario = self.box, self.scenario
        self.log_start = len(read(box.log))
        error, injected = self.run_traced(fault)
        died = not box.is_alive()
        assert injected or not (error or died), f"the operation failed without a fault: {error!r}"
        if died:
            status = box.daemon.wait()
            assert not fault.error or fault.matches(IN_LIBRAFT if status == os.EX_IOERR else MAY_EXIT), \
                f"the daemon exited with status {status}"
            box.start()
        elif error and fault.matches(MAY_NEED_RESTART):
            box.restart()
            died = True
        scenario.check_bystander()
        if error:
            scenario.repeat(refused=isinstance(error, ApiError) and "the change was made" not in str(error))
        scenario.settle()
        self.check_result()
        if fault.error and not error and fault.matches(STORES):
            box.restart()
            scenario.check_bystander()
            self.check_result()
        scenario.undo()
        if fault.error and fault.matches(MAY_LEAVE_FILES) and until("an inventory", self.inventory) - self.baseline:
            self.check_leaks(except_for=("file",))
            box.restart()
        self.check_leaks()
        if error and not died:
            self.check_error(fault, error)
        return "not reached" if not injected else "died" if died else "reported" if error else "tolerated"

    def log(self):
        """Returns what the daemon has logged since the last injection began."""
        return read(self.box.log)[self.log_start:]

    def check_error(self, fault, error):
        if not isinstance(error, ApiError):
            assert fault.matches(MAY_DISCONNECT), f"unclear error: the client got only {error!r}"
            return
        if error.status and fault.error != errno.EPERM and not fault.matches(MAY_BLAME_REQUEST):
            assert error.status >= 500, f"unclear error: it blames the request: {error}"
        text = str(error) + (self.log() if "see the daemon's log" in str(error) else "")
        text = text.lower().replace("i/o error", "input/output error")  # libraft uses libuv's messages
        assert fault.matches(OWN_WORDS) or os.strerror(fault.error).lower() in text, \
            f"unclear error: it lacks the cause: {error}"

    def wait_result(self, wanted, keys=None):
        def matching_result():
            found = self.scenario.observe()
            compared = {**wanted, **found} if keys is None else keys
            if wrong := [f"{key} is {found.get(key)!r} instead of {wanted.get(key)!r}"
                         for key in compared if found.get(key) != wanted.get(key)]:
                raise NotYet("; ".join(wrong))
            return found

        return wait_for("the result is complete", matching_result, DEADLINE_S, every=0.3)

    def check_result(self):
        self.box.wait_idle()
        self.wait_result(self.result)

    def check_leaks(self, except_for=()):
        def is_clean():
            if left := [name for name in self.inventory() - self.baseline if not name.startswith(except_for)]:
                raise NotYet(", ".join(left))
            return True

        wait_for("nothing is left", is_clean, DEADLINE_S, every=0.3)
