"""Three nodes and their clients on bad links, with real sockets. It prints its figures, so it is also the benchmark of such links.

BROKER is the program to test. ONLY=WORD,WORD runs the cases whose names contain one of the words, SEED chooses the nodes that a fault
hits, and TIMED=1 also applies the bounds that a busy machine would miss. It needs root: each case runs in network, mount and process
namespaces of its own, which have no route to anywhere else and end with it.
"""

import argparse
import asyncio
import functools
import os
import random
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from libraries import build
from links import catch_up, faults, network, slow_libraries, traffic
from links.cluster import LinkedCluster
from nodes import ENDS_WITH_TEST, Failure, with_tasks

IN_NAMESPACES = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]


def cases(libraries):
    return faults.CASES | {
        "catch_up": catch_up.test,
        "traffic": traffic.test,
        "libraries": functools.partial(slow_libraries.test, chosen=libraries),
    }


def run_inside(test, folder):
    """The end of this process, the first of its namespace, ends all that it has started."""
    random.seed(os.environ["SEED"])
    try:
        network.become_hub()
        asyncio.run(with_tasks(test, LinkedCluster(folder)))
    except Failure as failure:
        sys.exit(f"FAILED: {failure}\nThe logs are in {folder}")


def passes(name, libraries):
    print(f"== {name}")
    folder = Path(tempfile.mkdtemp(prefix=f"mqtt-links-{name}-"))
    if name == "libraries":
        # No registry can be reached from the namespaces.
        build(libraries, folder)
    command = [sys.executable, "-B", __file__, "--inside", name, folder, "--libraries", *libraries]
    if subprocess.run([*ENDS_WITH_TEST, *IN_NAMESPACES, *command], check=False).returncode != 0:
        return False
    shutil.rmtree(folder)
    return True


def run_selected(libraries):
    seed = os.environ.setdefault("SEED", str(random.randrange(2**32)))
    words = os.environ.get("ONLY", "").split(",")
    names = [name for name in cases(libraries) if any(word in name for word in words)]
    if not names:
        sys.exit(f"FAILED: ONLY matches none of {', '.join(cases(libraries))}")
    if failed := [name for name in names if not passes(name, libraries)]:
        sys.exit(f"FAILED: SEED={seed} ONLY={','.join(failed)}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--libraries", nargs="+", choices=slow_libraries.LIBRARIES, default=slow_libraries.LIBRARIES)
    parser.add_argument("--inside", nargs=2, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    sys.stdout.reconfigure(line_buffering=True)
    if arguments.inside:
        case, case_folder = arguments.inside
        run_inside(cases(arguments.libraries)[case], Path(case_folder))
    else:
        run_selected(arguments.libraries)
