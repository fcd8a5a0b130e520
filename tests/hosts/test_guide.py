"""The procedures of the guide, typed on three hosts that run a Django service."""

import bucket
import manual
from bucket import CONFIG
from hosts import eventually
from shop_route import NAMES, SHOP, ShopRoute

ORDERS = ["1|tea", "2|milk"]


class Guide(ShopRoute):
    @classmethod
    def prepare(cls):
        bucket.prepare()

    def set_up_shop(self):
        self.start_balancer()
        three = self.three_hosts()
        self.run_alone(three[0], "old")
        for host in three:
            self.connect(host)
        (status,) = manual.steps("GETTING-STARTED.md#check-the-result")
        status.on(three[0])
        (drill,) = manual.steps("GETTING-STARTED.md#test-every-host")
        drill.on(three[1])
        write, read = manual.steps("APPLICATIONS.md#run-scripts-and-shells")
        write.on(three[0])
        read.on(three[1])
        return three

    def assertPrints(self, these, command, expected):
        for host in these:
            eventually(lambda h=host: h.type(f"{command}; :").split() == expected)
            self.assertEqual(host.type(command).split(), expected, host.name)

    def assertOrders(self, these, expected):
        self.assertPrints(these, f"sqlite3 {SHOP} 'SELECT * FROM orders'", expected)

    def undo_the_migration(self, three, with_file):
        """tests/e2e/project/test_manual.py runs the step that copies later rows."""
        stop, restore, _, start = manual.steps("BACKUPS.md#undo-a-bad-migration")
        stop.on(with_file)
        restore.on(with_file)
        start.on(with_file)
        self.assertOrders(three, ORDERS)

    def test_backups_undo_mistakes_and_rebuild_the_cluster(self):
        three = db1, db2, db3 = self.set_up_shop()
        bucket.start(self.balancer)
        verify = bucket.turn_on_the_archive(three)
        verify.on(db2)
        before = db2.type("date '+%F %T.%N'").strip()
        (backup,) = manual.steps("BACKUPS.md#take-a-backup-file")
        backup.on(db3)

        backup, migrate, drill = manual.steps("APPLICATIONS.md#run-a-migration")
        backup.on(db1)
        db1.type("mv /var/backups/before-*.db /var/backups/before.db")
        migrate.on(db1)
        drill.on(db1)
        doctor = f"marmot doctor -run sqlite3 {SHOP} \"INSERT INTO orders(item) VALUES('bread')\""
        report = db3.type(f"cd /srv/shop; runuser -u shop -- {doctor}")
        self.assertRegex(report, f"^works +{SHOP}: 1 commit was replicated")
        self.assertOrders(three, ["1|tea|", "2|milk|", "3|bread|"])
        self.undo_the_migration(three, db1)

        migrate.on(db1)
        verify.on(db2)
        for step in manual.steps("BACKUPS.md#get-an-earlier-state-from-the-archive"):
            step.commands = [c.replace("2027-01-15 14:05:00", before) for c in step.commands]
            step.on(db2)
        self.undo_the_migration(three, db2)

        db2.type(f"marmot run -- sqlite3 {SHOP} 'DELETE FROM orders'")
        (recover,) = manual.steps("BACKUPS.md#recover-deleted-rows")
        recover.on(db2)
        self.assertOrders(three, ORDERS)

        verify.on(db1)
        for host in three:
            self.discard(host)
        three = self.three_hosts()
        (more,) = manual.blocks("conf")["BACKUPS.md#recover-from-the-loss-of-all-hosts"]
        (listing,) = manual.steps("BACKUPS.md#recover-from-the-loss-of-all-hosts")
        bucket.turn_on_the_archive(three, more)
        listing.on(three[0])
        for host in three:
            self.connect(host)
        self.assertOrders(three, ORDERS)
        self.assertTrue(eventually(lambda: self.add("new")))
        verify.on(three[2])

    def test_a_program_that_sshd_starts_can_write(self):
        three = db1, db2, _ = self.set_up_shop()
        db2.type("install -d -o shop ~shop ~shop/.ssh && install -o shop .ssh/authorized_keys ~shop/.ssh")
        db1.write("/root/order", ".timeout 2000\nINSERT INTO orders(item) VALUES('keys');\n")
        insert = f"ssh shop@db2 sqlite3 {SHOP} <order"
        self.assertIn("locked", db1.type(f"! {insert}"))
        (shell,) = manual.steps("APPLICATIONS.md#programs-that-sshd-starts")
        shell.on(db2)
        db1.type(insert)
        self.assertOrders(three, [*ORDERS, "3|keys"])

    def test_a_read_replica_serves_the_rows_and_refuses_writes(self):
        db1, _, _ = self.set_up_shop()
        db4 = self.boot(4)
        db4.write("/root/token", db1.type("marmot token"))
        join, connect = manual.steps("COPIES.md#add-a-read-replica")
        join.commands[-1] += " < token"  # This stands for pasting it.
        join.on(db4)
        self.assertIn("Its writes fail here", connect.on(db4))
        self.assertOrders([db4], ORDERS)
        db1.type("curl -fsS db4:6011/health?age=5000")
        refused = db4.type(f"! marmot exec shop -- sqlite3 {SHOP} 'DELETE FROM orders'")
        self.assertIn("attempt to write a readonly database", refused)

    def test_five_voters_lose_their_majority(self):
        db1, db2, db3 = self.set_up_shop()
        db4, db5 = self.boot(4), self.balancer
        for host in db1, db2, db3:
            host.type(f"sed -i '/^peers/s/$/, db4, db5/' {CONFIG}")
        self.token = db1.type("marmot token")
        *_, connect = manual.steps("OPERATING.md#replace-a-host")
        for host in db4, db5:
            self.assertIn("This host is a replica", self.join(host))
            connect.on(host)
        self.assertTrue(eventually(lambda: self.add("replica", "db4:8000")))
        (promote,) = manual.steps("OPERATING.md#add-hosts")
        promote.on(db2)

        for host in db1, db2, db3:
            self.discard(host)
        db5.type("systemctl stop marmot")
        (recover,) = manual.steps("OPERATING.md#lose-the-majority")
        recover.on(db4)
        self.assertTrue(eventually(lambda: self.add("survivor", "db4:8000")))
        self.token = db4.type("marmot token")
        self.assertIn("This host is a voter", self.join(self.boot(1)))
        for step in 2 * list(manual.steps("OPERATING.md#reset-a-node")):
            step.on(db5)
        self.assertEqual(len(db5.type("ls /var/lib/marmot/old-*/shop.db").split()), 2)
        self.assertTrue(eventually(lambda: self.add("reset", "db5:8000")))
        names = ["old", "replica", "survivor", "reset"]
        self.assertPrints([db4, db5], f"sqlite3 {SHOP} '{NAMES} ORDER BY id'", names)

    def test_uploads_reach_the_standbys(self):
        self.start_balancer()
        three = db1, _, _ = self.three_hosts()
        self.run_alone(db1, "old")
        db1.type("runuser -u shop -- sh -c 'cd /srv/shop; mkdir uploads; echo a >uploads/a'")
        (connect,) = manual.steps("FILES.md#include-keys-and-uploads")
        connect.on(*three)
        self.assertPrints(three, "cat /srv/shop/uploads/a", ["a"])
