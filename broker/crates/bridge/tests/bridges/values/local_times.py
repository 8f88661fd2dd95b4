"""Prints local times through the year 2025, as lines of a zone, a text, an abbreviation and the seconds since 1970 that zoneinfo gives.

With the argument `instants`, they are what a right clock shows, so repeated times come twice. With `dials`, they are all that a clock
could show, also skipped ones, and a repeated one stands for the later of its two instants.
"""

import sys
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

ZONES = [
    "Europe/Berlin",
    "Europe/Dublin",  # Its winter time is the exception.
    "America/New_York",
    "America/Havana",  # It repeats the first hour of a day.
    "America/Santiago",  # It skips midnight, in September.
    "America/Nuuk",  # It skips the last hour of a day.
    "Australia/Lord_Howe",  # It changes by half an hour.
    "Pacific/Chatham",
    "Asia/Kathmandu",
]


def steps(zone: ZoneInfo) -> Iterator[datetime]:
    """Every quarter of an hour around a change of the clocks, and about twice a day otherwise."""
    at, day = datetime(2025, 1, 1, tzinfo=UTC), timedelta(days=1)
    while at.year == 2025:
        yield at
        is_near_change = (at - day).astimezone(zone).utcoffset() != (at + 2 * day).astimezone(zone).utcoffset()
        at += timedelta(minutes=15 if is_near_change else 795)


for name in ZONES:
    for step in steps(ZoneInfo(name)):
        if sys.argv[1] == "instants":
            local, seconds = step.astimezone(ZoneInfo(name)), step.timestamp()
        else:
            local = step.replace(tzinfo=ZoneInfo(name))
            seconds = max(local.replace(fold=fold).timestamp() for fold in (0, 1))
        print(f"{name},{local:%Y-%m-%d %H:%M},{local:%Z},{seconds:.0f}")
