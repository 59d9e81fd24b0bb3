"""The stored records of SNS: subscriptions, the queue of messages, and the signing key."""

from typing import NotRequired, TypedDict


class Subscription(TypedDict):
    topic: str
    protocol: str
    endpoint: str
    is_raw: bool
    is_confirmed: bool
    was_authenticated: bool
    token: str
    token_expiry_s: float
    #: The number of messages that were given up.
    dropped: int


class NotificationOptions(TypedDict, total=False):
    attributes: dict[str, dict[str, str]]
    #: By protocol, the texts that replace `text`.
    texts: dict[str, str]
    #: Members to add if `text` is a JSON object. They are paths, since the manager's URL depends on the subscriber.
    links: dict[str, str]


class MessageContent(NotificationOptions):
    """The content of a message. A request for confirmation has only `text`."""

    text: str
    subject: NotRequired[str | None]


class Message(MessageContent):
    id: str
    type: str
    topic: str
    time_s: float
    #: The subscriptions that have yet to get the message.
    waiting: list[str]
    #: The size of the other fields as JSON.
    size_bytes: int


class Outbox(TypedDict, total=False):
    #: Oldest first.
    messages: list[Message]


class Signer(TypedDict, total=False):
    """The key and the certificate in PEM. It is empty until the first topic is created."""

    key: str
    certificate: str
