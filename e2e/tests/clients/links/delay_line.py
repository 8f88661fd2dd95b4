"""delay_line.py SECONDS FD FD: carries packets between two TUN devices, each so much later. Not every kernel has netem."""

import collections
import os
import select
import sys
import time

PACKET_BYTES_MAX = 65536


def carry(seconds, one, other):
    # All have the same delay, so the first is due first.
    under_way = collections.deque()
    while True:
        timeout = max(0, under_way[0][0] - time.monotonic()) if under_way else None
        for source in select.select([one, other], [], [], timeout)[0]:
            under_way.append((time.monotonic() + seconds, other if source == one else one, os.read(source, PACKET_BYTES_MAX)))
        while under_way and under_way[0][0] <= time.monotonic():
            _, destination, packet = under_way.popleft()
            os.write(destination, packet)


if __name__ == "__main__":
    carry(float(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3]))
