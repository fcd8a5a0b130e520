"""Each release writes an archive, which this version restores and continues."""


import marmot
from archive_renames import RenameCase

from archive import Minio


class Release090(RenameCase):
    version = "0.9.0"

    def setUp(self):
        self.release = marmot.release(self.version)
        super().setUp()

    def start_site(self, cluster):
        self.use_release(cluster.nodes, self.release)
        return super().start_site(cluster)

    def write_with_the_release(self):
        for name in "a.db", "b.db", "a.db", "c.db", "b.db":
            self.append(name)
        self.drop("b.db")
        self.append("b.db")
        self.recover()
        self.append("a.db")
        self.drop("c.db")
        self.append("a.db")
        self.nodes.stop()
        self.release = None
        self.assert_exact()

    def assert_continues(self):
        self.append("a.db")
        self.move("b.db", "c.db")
        self.recover()
        self.append("c.db")
        self.command("verify", "-archive", node=self.node)
        self.assert_exact()

    def test_an_upgraded_node_continues_it(self):
        self.write_with_the_release()
        self.start_site(self.nodes)
        self.assert_continues()

    def test_a_new_cluster_continues_it(self):
        self.write_with_the_release()
        self.recover()
        self.assert_continues()


class EarlierRelease(Release090):
    version = "0.5.0"


class EarlierReleaseInABucket(EarlierRelease):
    def create_archive(self):
        self.use_s3(Minio)


class Release090InABucket(Release090):
    def create_archive(self):
        self.use_s3(Minio)
