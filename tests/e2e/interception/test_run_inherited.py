"""marmot run inherits a blocked stderr or an ignored SIGCHLD."""

import signal

import marmot
from case import Case
from singleton import Supervisor, active_nodes

import pane

FULL_PIPE = """
reader, writer = os.pipe()
os.set_inheritable(reader, True)
os.write(writer, bytes(fcntl.fcntl(writer, fcntl.F_GETPIPE_SZ)))
os.dup2(writer, 2)
"""
IGNORE_CHILDREN = "signal.signal(signal.SIGCHLD, signal.SIG_IGN)"


def launcher(setup):
    code = f"import fcntl, os, signal, sys\n{setup}\nos.execv(sys.argv[1], sys.argv[1:])"
    return marmot.PYTHON, "-S", "-c", code, marmot.MARMOT


class Inherited(Case):
    def test_a_singleton_is_supervised_while_nothing_reads_its_messages(self):
        cluster = self.rows_cluster(2)
        nodes = [cluster[1], cluster[2]]
        first = Supervisor(nodes[0], "sleep", "600", launcher=launcher(FULL_PIPE))
        self.addCleanup(first.kill)
        self.assertBecomes(lambda: active_nodes(nodes), nodes[:1])
        second = Supervisor(nodes[1], "sleep", "600")
        self.addCleanup(second.kill)
        self.assertBecomes(lambda: "standby" in second.log(), True)
        done = pane.command("switchover", "main", node=nodes[1])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertEqual(first.pids(), [first.process.pid])
        first.process.terminate()
        self.assertEqual(first.process.wait(marmot.DEADLINE), -signal.SIGTERM)

    def test_the_exit_is_noticed_and_the_program_still_ignores_sigchld(self):
        code = "import signal as s; exit(7 if s.getsignal(s.SIGCHLD) == s.SIG_IGN else 1)"
        command = [*launcher(IGNORE_CHILDREN), "run", "--", marmot.PYTHON, "-c", code]
        done = marmot.run(command, timeout=marmot.DEADLINE)
        self.assertEqual(done.returncode, 7, done.stdout)
