"""The ids under which Aurora publishes the events that exist here too."""

from __future__ import annotations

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


def format_event_id(message: str) -> str:
    """Return the `Event ID` of a notification. It ends with 0000 if Aurora has no such event."""
    return _URL.format(next((number for start, number in _NUMBERS.items() if message.startswith(start)), 0))
