"""The stored records of Secrets Manager's secrets, and the administrator's access key."""

from typing import NotRequired, TypedDict


class SecretSettings(TypedDict, total=False):
    """The members of a secret that are stored as a request gives them."""

    Description: str
    KmsKeyId: str


class SecretAttributes(SecretSettings, total=False):
    """The stored members of the result of DescribeSecret."""

    ARN: str
    Name: str
    OwningService: str
    CreatedDate: float
    LastChangedDate: float
    LastRotatedDate: float
    DeletedDate: float


class SecretValue(TypedDict, total=False):
    """A value has one of these members. SecretBinary is in base64."""

    SecretString: str
    SecretBinary: str


class SecretVersion(SecretValue):
    CreatedDate: float


class Secret(TypedDict):
    attributes: SecretAttributes
    #: By id, oldest first.
    versions: dict[str, SecretVersion]
    #: By staging label, the id of its version.
    stages: dict[str, str]
    #: The end of a deleted secret's recovery window.
    purge_at_s: NotRequired[float]


class AdminKey(TypedDict, total=False):
    """The access key that `aurora-mysql env` prints. It is empty until the account exists."""

    id: str
    secret: str
