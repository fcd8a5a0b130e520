"""A directory and its relay follow random changes of names, through stops and kills."""

import os
import random

from follower_tenants import TenantCase, owners

NAMES = [f"{place}/{letter}.db" for place in ("eu", "eu/fr", "us") for letter in "abc"]
ROUNDS = 40
SEED = int(os.environ.get("MARMOT_KILL_SEED", "0")) or random.randrange(1, 10**6)


class Churn(TenantCase):
    def change(self, rng, model, owner):
        """Makes one change in the cluster and in `model`, which maps names to owners."""
        name, other = rng.sample(NAMES, 2)
        action = rng.choice(["move", "move", "move", "write", "delete", "import"])
        if name not in model:
            self.create(name, owner)
        elif action == "write":
            self.sql(name, f"UPDATE owner SET name = '{owner}'")
        elif action == "import":
            self.program("mv", self.outside(owner), self.path(name))
        elif action == "move":
            self.move(name, other)
            model[other] = model.pop(name)
            return
        else:
            self.program("rm", self.path(name))
            del model[name]
            return
        model[name] = owner

    def test_the_copies_are_right_whenever_health_says_so(self):
        print(f"     MARMOT_KILL_SEED={SEED}")
        rng, model = random.Random(SEED), {}
        self.start(3, names=[])
        token = self.token("edge", names=["eu/*"])
        relay = self.relay(self.hosts, token, is_directory=True).start().wait_following()
        last = self.follow(token, "-from", relay.follow, is_directory=True).wait_following()
        for turn in range(ROUNDS):
            for step in range(rng.randint(1, 6)):
                self.change(rng, model, f"owner-{turn}-{step}")
                follower = rng.choice([relay, last])
                if follower.process.poll() is None and rng.random() < 0.2:
                    rng.choice([follower.stop, follower.kill])()
            expected = {name: owner for name, owner in model.items() if name.startswith("eu/")}
            for follower in relay, last:
                if follower.process.poll() is not None:
                    follower.start()
                self.assertCurrent(follower)
                self.assertEqual(owners(follower, expected), expected)
                self.assertHas(follower, expected)
