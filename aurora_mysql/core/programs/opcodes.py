"""The functions of the row executor. `core/native/src/exec/functions/` defines what each one computes.

Each class is a family. An opcode without options is a constant, and a function builds one that has options.
"""

from typing import Literal, TypedDict

from aurora_mysql.core.programs.postgresql import ValueType

Signedness = Literal["signed", "unsigned"]
Rounding = Literal["nearest", "truncate", "floor", "ceiling"]
Relation = Literal["contains", "within", "covers", "coveredby", "intersects"]


class _SizedElement(TypedDict):
    char: int


class _SizedTarget(TypedDict):
    number: int


#: The type of the elements of a multi-valued index.
ElementType = Literal["signed", "unsigned", "other"] | _SizedElement
#: The type that JSON_VALUE returns.
JsonTarget = Literal["int", "uint", "date", "datetime", "time"] | _SizedTarget


class Opcode(dict[str, str | dict[str, object]]):
    """Maps one family to the name of an operation, or to that name with its options. An opcode never changes."""

    __slots__ = ()

    @property
    def family(self) -> str:
        return next(iter(self))

    @property
    def name(self) -> str:
        operation = self[self.family]
        return operation if isinstance(operation, str) else next(iter(operation))


class Logic:
    """The operators of three-valued logic."""

    NOT = Opcode(logic="not")
    AND = Opcode(logic="and")
    OR = Opcode(logic="or")
    XOR = Opcode(logic="xor")


class Arithmetic:
    """The operators on numbers."""

    MODULO = Opcode(arithmetic="modulo")
    NEGATE = Opcode(arithmetic="negate")
    SIGN = Opcode(arithmetic="sign")
    BIT_AND = Opcode(arithmetic="bit_and")
    BIT_OR = Opcode(arithmetic="bit_or")
    BIT_XOR = Opcode(arithmetic="bit_xor")
    SHIFT_LEFT = Opcode(arithmetic="shift_left")
    SHIFT_RIGHT = Opcode(arithmetic="shift_right")

    @staticmethod
    def add(signedness: Signedness) -> Opcode:
        return Opcode(arithmetic={"add": signedness})

    @staticmethod
    def subtract(signedness: Signedness) -> Opcode:
        return Opcode(arithmetic={"subtract": signedness})

    @staticmethod
    def multiply(signedness: Signedness) -> Opcode:
        return Opcode(arithmetic={"multiply": signedness})

    @staticmethod
    def divide(scale: int, rounding: Rounding) -> Opcode:
        return Opcode(arithmetic={"divide": (scale, rounding)})

    @staticmethod
    def integer_divide(signedness: Signedness) -> Opcode:
        return Opcode(arithmetic={"integer_divide": signedness})

    @staticmethod
    def abs(signedness: Signedness) -> Opcode:
        return Opcode(arithmetic={"abs": signedness})

    @staticmethod
    def round(rounding: Rounding, signedness: Signedness) -> Opcode:
        return Opcode(arithmetic={"round": (rounding, signedness)})


class Math:
    """The functions of doubles."""

    SQRT = Opcode(math="sqrt")
    POW = Opcode(math="pow")
    EXP = Opcode(math="exp")
    LN = Opcode(math="ln")
    LOG2 = Opcode(math="log2")
    LOG10 = Opcode(math="log10")
    SIN = Opcode(math="sin")
    COS = Opcode(math="cos")
    TAN = Opcode(math="tan")
    ASIN = Opcode(math="asin")
    ACOS = Opcode(math="acos")
    ATAN = Opcode(math="atan")
    DEGREES = Opcode(math="degrees")
    RADIANS = Opcode(math="radians")


class Convert:
    """The conversions between types. `digits` counts the fractional digits of a time."""

    BOOL = Opcode(convert="bool")
    INT = Opcode(convert="int")
    SIGNED = Opcode(convert="signed")
    UNSIGNED = Opcode(convert="unsigned")
    NUMBER = Opcode(convert="number")
    DOUBLE = Opcode(convert="double")
    FLOAT = Opcode(convert="float")
    FLOAT_TEXT = Opcode(convert="float_text")
    BYTES = Opcode(convert="bytes")
    DATE = Opcode(convert="date")
    DATETIME = Opcode(convert="datetime")
    TIME = Opcode(convert="time")
    MEMBER_NUMBER = Opcode(convert="member_number")

    @staticmethod
    def decimal(precision: int, scale: int) -> Opcode:
        return Opcode(convert={"decimal": (precision, scale)})

    @staticmethod
    def text(digits: int) -> Opcode:
        return Opcode(convert={"text": digits})

    @staticmethod
    def check_range(is_unsigned: bool) -> Opcode:
        return Opcode(convert={"check_range": is_unsigned})

    @staticmethod
    def bit_bytes(size_bytes: int) -> Opcode:
        return Opcode(convert={"bit_bytes": size_bytes})

    @staticmethod
    def fraction(digits: int, rounding: Rounding) -> Opcode:
        return Opcode(convert={"fraction": (digits, rounding)})

    @staticmethod
    def digits(digits: int) -> Opcode:
        return Opcode(convert={"digits": digits})


class String:
    """The functions of strings."""

    CONCAT = Opcode(string="concat")
    CONCAT_WS = Opcode(string="concat_ws")
    LENGTH = Opcode(string="length")
    CHAR_LENGTH = Opcode(string="char_length")
    LOWER = Opcode(string="lower")
    UPPER = Opcode(string="upper")
    LEFT = Opcode(string="left")
    RIGHT = Opcode(string="right")
    SUBSTRING = Opcode(string="substring")
    SUBSTRING_INDEX = Opcode(string="substring_index")
    REVERSE = Opcode(string="reverse")
    REPEAT = Opcode(string="repeat")
    REPLACE = Opcode(string="replace")
    LPAD = Opcode(string="lpad")
    RPAD = Opcode(string="rpad")
    LIKE_BYTES = Opcode(string="like_bytes")
    LIKE_ESCAPE = Opcode(string="like_escape")
    LIKE_PREFIX = Opcode(string="like_prefix")
    ASCII = Opcode(string="ascii")
    SHA2 = Opcode(string="sha2")
    HEX = Opcode(string="hex")
    UNHEX = Opcode(string="unhex")
    LIMIT_LENGTH = Opcode(string="limit_length")

    @staticmethod
    def trim(leading: bool, trailing: bool) -> Opcode:
        return Opcode(string={"trim": (leading, trailing)})

    @staticmethod
    def like(ignores_case: bool) -> Opcode:
        return Opcode(string={"like": ignores_case})

    @staticmethod
    def locate(ignores_case: bool) -> Opcode:
        return Opcode(string={"locate": ignores_case})

    @staticmethod
    def find_in_set(ignores_case: bool) -> Opcode:
        return Opcode(string={"find_in_set": ignores_case})


class Date:
    """The functions of dates and times."""

    YEAR = Opcode(date="year")
    QUARTER = Opcode(date="quarter")
    MONTH = Opcode(date="month")
    DAY = Opcode(date="day")
    DAY_OF_YEAR = Opcode(date="day_of_year")
    DAY_OF_WEEK = Opcode(date="day_of_week")
    WEEKDAY = Opcode(date="weekday")
    TO_DAYS = Opcode(date="to_days")
    HOUR = Opcode(date="hour")
    MINUTE = Opcode(date="minute")
    SECOND = Opcode(date="second")
    MICROSECOND = Opcode(date="microsecond")
    LAST_DAY = Opcode(date="last_day")
    FROM_EPOCH = Opcode(date="from_epoch")
    FROM_UTC = Opcode(date="from_utc")
    TO_UTC = Opcode(date="to_utc")
    EARLIEST_UTC = Opcode(date="earliest_utc")
    LATEST_UTC = Opcode(date="latest_utc")
    FORMAT = Opcode(date="format")

    @staticmethod
    def add_months(unit_months: int) -> Opcode:
        return Opcode(date={"add_months": unit_months})

    @staticmethod
    def add_microseconds(unit_us: int) -> Opcode:
        return Opcode(date={"add_microseconds": unit_us})

    @staticmethod
    def count_months(unit_months: int) -> Opcode:
        return Opcode(date={"count_months": unit_months})

    @staticmethod
    def count_microseconds(unit_us: int) -> Opcode:
        return Opcode(date={"count_microseconds": unit_us})

    @staticmethod
    def to_epoch(digits: int) -> Opcode:
        return Opcode(date={"to_epoch": digits})


class Json:
    """The functions of JSON documents."""

    TEXT = Opcode(json="text")
    QUOTE = Opcode(json="quote")
    UNQUOTE = Opcode(json="unquote")
    EXTRACT = Opcode(json="extract")
    LENGTH = Opcode(json="length")
    CONTAINS = Opcode(json="contains")
    MEMBER_OF = Opcode(json="member_of")
    OVERLAPS = Opcode(json="overlaps")
    COMPARE = Opcode(json="compare")
    NORMALIZE = Opcode(json="normalize")
    INTEGER = Opcode(json="integer")
    SET = Opcode(json="set")
    ARRAY = Opcode(json="array")
    OBJECT = Opcode(json="object")

    @staticmethod
    def elements(element_type: ElementType) -> Opcode:
        return Opcode(json={"elements": element_type})

    @staticmethod
    def scalar(is_whole: bool) -> Opcode:
        return Opcode(json={"scalar": is_whole})

    @staticmethod
    def returned(target: JsonTarget) -> Opcode:
        return Opcode(json={"returned": target})


class Spatial:
    """The functions of geometries."""

    POINT = Opcode(spatial="point")
    FROM_TEXT = Opcode(spatial="from_text")

    @staticmethod
    def relate_boxes(relation: Relation, srid: int, is_geographic: bool) -> Opcode:
        return Opcode(spatial={"relate_boxes": (relation, srid, is_geographic)})

    @staticmethod
    def relate(relation: Relation, srid: int, is_geographic: bool) -> Opcode:
        return Opcode(spatial={"relate": (relation, srid, is_geographic)})


class Session:
    """The session's identity, and the values that earlier statements have left in it."""

    FOUND_ROWS = Opcode(session="found_rows")
    LAST_INSERT_ID = Opcode(session="last_insert_id")
    ROW_COUNT = Opcode(session="row_count")
    CONNECTION_ID = Opcode(session="connection_id")
    CURRENT_USER = Opcode(session="current_user")
    DATABASE = Opcode(session="database")
    USER = Opcode(session="user")
    USER_VARIABLE = Opcode(session="user_variable")


class Postgresql:
    """The functions that follow PostgreSQL's rules. `core/native/src/exec/functions/postgresql.rs` has them."""

    NOT_NEGATIVE = Opcode(postgresql="not_negative")
    DIVIDE_NUMERICS = Opcode(postgresql="divide_numerics")
    MULTIPLY_FLOATS = Opcode(postgresql="multiply_floats")
    DIVIDE_FLOATS = Opcode(postgresql="divide_floats")
    RANK = Opcode(postgresql="rank")
    LABEL = Opcode(postgresql="label")
    RANDOM_UUID = Opcode(postgresql="random_uuid")

    @staticmethod
    def integer(target: ValueType) -> Opcode:
        return Opcode(postgresql={"integer": target})

    @staticmethod
    def recast(source: ValueType, target: ValueType) -> Opcode:
        return Opcode(postgresql={"recast": (source, target)})

    @staticmethod
    def fit_text(length: int, is_explicit: bool) -> Opcode:
        return Opcode(postgresql={"fit_text": (length, is_explicit)})

    @staticmethod
    def fit_timestamp(digits: int) -> Opcode:
        return Opcode(postgresql={"fit_timestamp": digits})

    @staticmethod
    def member(as_text: bool) -> Opcode:
        return Opcode(postgresql={"member": as_text})
