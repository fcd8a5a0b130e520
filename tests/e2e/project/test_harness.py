"""The parts of the harness that keep concurrent tests apart."""

import os
import signal
import subprocess
import tempfile
import time
import unittest

import marmot
import ports

CLAIM = """
#include <stdlib.h>
#include "tests/ports.h"
int main(int argc, char **argv)
{
    printf("%u %u %u", PORTS_FIRST, PORTS_PER_BLOCK, PORTS_BLOCKS);
    return ports_claim_block(atoi(argv[1]));
}
"""
FORKS = """
import os, ports
first = ports.free_port()
if os.fork() == 0:
    print(ports.free_port())
else:
    os.wait()
    print(first, ports.free_port())
"""
WATCHES = """
import stalls
with stalls.StallWatch() as watch:
    print(flush=True)
    input()
    print(watch.seconds())
"""
LIBRARY = {"PYTHONPATH": marmot.CHILD.parent}


class Ports(unittest.TestCase):
    def test_a_c_program_cannot_claim_the_block_of_a_python_test(self):
        program = f"{self.enterContext(tempfile.TemporaryDirectory())}/claim"
        subprocess.run(
            ["gcc", "-I", marmot.ROOT, "-o", program, "-xc", "-"],
            input=CLAIM.encode(),
            check=True,
        )
        port = ports.free_port()
        done = marmot.run([program, port - (port - ports.FIRST) % ports.PER_BLOCK])
        self.assertEqual(
            (done.returncode, done.stdout),
            (0, f"{ports.FIRST} {ports.PER_BLOCK} {ports.BLOCKS}"),
        )

    def test_a_forked_child_does_not_repeat_the_ports_of_its_parent(self):
        done = marmot.run([marmot.PYTHON, "-c", FORKS], env=LIBRARY)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertEqual(len(set(done.stdout.split())), 3, done.stdout)


class Stalls(unittest.TestCase):
    def test_a_stopped_process_notices_its_stall(self):
        began = time.monotonic()
        with marmot.spawn(
            [marmot.PYTHON, "-c", WATCHES],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=marmot.environment(False, **LIBRARY),
        ) as child:
            child.stdout.readline()
            child.send_signal(signal.SIGSTOP)
            os.waitpid(child.pid, os.WUNTRACED)
            time.sleep(0.5)
            child.send_signal(signal.SIGCONT)
            stalled = float(child.communicate(b"\n", marmot.DEADLINE)[0])
        self.assertTrue(0.4 < stalled < time.monotonic() - began, stalled)
