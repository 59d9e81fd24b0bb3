"""The ids under which Aurora publishes the events that exist here too."""

from __future__ import annotations

import re

#: Subscribers compare the whole URL, or the part after the "#".
_URL = "http://docs.aws.amazon.com/AmazonRDS/latest/UserGuide/USER_Events.Messages.html#RDS-EVENT-{:04}"
#: By the beginning of an event's message.
_NUMBERS = {
    "DB instance deleted": 3,
    "DB instance created": 5,
    "DB instance restarted": 6,
    "Set master credentials": 16,
    "Parameters were updated": 37,
    "Replication from the source has stopped": 45,
    "Completed failover": 71,
    "Started failover": 73,
    "Creating manual cluster snapshot": 74,
    "Manual cluster snapshot created": 75,
    "DB cluster stopped": 150,
    "DB cluster started": 151,
    "Creating automated cluster snapshot": 168,
    "Automated cluster snapshot created": 169,
    "DB cluster created": 170,
    "DB cluster deleted": 171,
    "Renamed DB cluster": 172,
}
#: By source type and a pattern for the beginning of the message, the events whose id depends on their source.
_NUMBERS_BY_SOURCE = {
    "db-cluster-snapshot": {
        r"Export task \S+ failed": 162,
        r"Export task \S+ canceled": 163,
        r"Export task \S+ completed": 164,
    },
    "db-cluster": {
        r"Global switchover to DB cluster \S+ in Region \S+ started": 181,
        r"Global switchover to DB cluster \S+ in Region \S+ finished": 185,
        r"Global switchover to DB cluster \S+ in Region \S+ failed": 187,
        r"Global failover to DB cluster \S+ in Region \S+ completed": 238,
        r"Export task \S+ failed": 234,
        r"Export task \S+ canceled": 235,
        r"Export task \S+ completed": 236,
        r"Switchover of the blue/green deployment \S+ started": 259,
        r"Switchover of the blue/green deployment \S+ completed": 260,
        r"Switchover of the blue/green deployment \S+ failed": 261,
    },
    "blue-green-deployment": {
        r"The blue/green deployment \S+ is available$": 244,
        r"The blue/green deployment \S+ is invalid after its creation": 245,
        r"The blue/green deployment \S+ was deleted": 246,
        r"Switchover of the blue/green deployment \S+ started": 247,
        r"Switchover of the blue/green deployment \S+ completed": 248,
        r"Switchover of the blue/green deployment \S+ failed": 249,
    },
}


def format_event_id(source_type: str, message: str) -> str:
    """Return the `Event ID` of a notification. It ends with 0000 if Aurora has no such event."""
    numbers = _NUMBERS | _NUMBERS_BY_SOURCE.get(source_type, {})
    return _URL.format(next((number for pattern, number in numbers.items() if re.match(pattern, message)), 0))
