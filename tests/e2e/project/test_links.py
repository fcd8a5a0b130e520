"""Every relative link in the manual leads to a file, and to a heading in it."""

import re
import unittest

import manual

LINK = re.compile(r"\]\((?!\w+://)([^)#]*)#?([^)]*)\)")


def anchors(page):
    parts = manual.PARTS.findall(page.read_text("utf-8"))
    return {manual.anchor_of(heading) for _, _, heading in parts if heading}


class Links(unittest.TestCase):
    def test_the_index_lists_every_page(self):
        readme, *pages = (page.resolve() for page in manual.PAGES)
        index = readme.parent / "docs/INDEX.md"
        names = (name for name, _ in LINK.findall(index.read_text("utf-8")))
        self.assertCountEqual([index, *((index.parent / n).resolve() for n in names)], pages)
        self.assertIn("(docs/INDEX.md)", readme.read_text("utf-8"))

    def test_page_names_are_unique(self):
        """Messages, comments and tests name a page without its directory."""
        self.assertEqual(len({page.name for page in manual.PAGES}), len(manual.PAGES))

    def test_no_link_is_broken(self):
        checked, broken = 0, []
        for page in manual.PAGES:
            for name, anchor in LINK.findall(page.read_text("utf-8")):
                target = page.parent / name if name else page
                checked += 1
                if not target.exists() or anchor and anchor not in anchors(target):
                    broken.append(f"{page.name}: {name}#{anchor}")
        self.assertEqual(broken, [])
        self.assertGreater(checked, len(manual.PAGES))
