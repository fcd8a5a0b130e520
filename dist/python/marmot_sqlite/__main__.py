"""The marmot command, which replaces this process with the bundled program."""

import os
import signal
import sys
from typing import NoReturn

from marmot_sqlite import _BUNDLE


def main() -> NoReturn:
    # Python ignores these signals, and programs under marmot run would inherit that.
    for number in signal.SIGPIPE, signal.SIGXFSZ:
        signal.signal(number, signal.SIG_DFL)
    program = os.path.join(_BUNDLE, "bin", "marmot")
    os.execv(program, [program, *sys.argv[1:]])


if __name__ == "__main__":
    main()
