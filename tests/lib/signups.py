"""Programs on several hosts that compete for a tenant's name."""

import collections
import random
import subprocess
import sys
import time

import marmot
from file_calls import DirectoryCase

# For each line, it creates that file exclusively, and may then commit to it.
SIGNUP = """
import errno, os, sqlite3, sys
os.chdir(sys.argv[1])
for line in sys.stdin:
    name, commits = line.split()
    try:
        os.close(os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644))
    except OSError as error:
        print(errno.errorcode[error.errno], flush=True)
        continue
    if commits == "True":
        try:
            db = sqlite3.connect(name, timeout=30)
            db.execute("CREATE TABLE IF NOT EXISTS t(a)")
            db.close()
        except sqlite3.Error:
            pass  # The program has been told that the name is its own.
    print("created", flush=True)
"""


class Races(DirectoryCase):
    def signup_service(self, node):
        service = marmot.spawn(
            [sys.executable, "-c", SIGNUP, self.path("", node)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            bufsize=1,
            env=marmot.environment(True),
        )
        self.enterContext(service)
        self.addCleanup(service.kill)
        return service

    def race(self, rounds, kill_every):
        """Returns how many names got no owner, one and two.

        In each `kill_every` rounds, one of the two nodes is killed once and restarted:
        before the calls, during them, or between the first call and the second.
        """
        self.start()
        services = [self.signup_service(node) for node in (1, 2)]
        chance, owners, kills = random.Random(1), collections.Counter(), 0
        for number in range(rounds):
            request = f"t{number}.db {chance.random() < 0.5}\n"
            first, second = chance.sample(services, 2)
            moment, victim = None, self.nodes[chance.choice((1, 2))]
            if number % kill_every == 0:
                moment, kills = ("during", "between", "during", "before")[kills % 4], kills + 1
            answers = []
            if moment == "before":
                victim.kill()
            first.stdin.write(request)
            if moment == "between":
                answers.append(first.stdout.readline())
                victim.kill()
            second.stdin.write(request)
            if moment == "during":
                time.sleep(chance.random() ** 2 * 0.03)
                victim.kill()
            if moment is not None:
                victim.start()
            answers += [service.stdout.readline() for service in (first, second)[len(answers) :]]
            self.assertLessEqual(set(answers), {"created\n", "EEXIST\n", "EBUSY\n"})
            owners[answers.count("created\n")] += 1
            if moment is not None:
                victim.wait_ready()
        return owners[0], owners[1], owners[2]
