"""Converts DECIMAL values to and from MySQL's binary form.

The digits on each side of the point are stored as big-endian numbers, in groups of nine with a shorter outermost group.
All bits of a negative value are inverted. The first bit is then inverted again, so that the bytes sort like the values.
"""

from __future__ import annotations

from decimal import Context, Decimal

_GROUP_DIGITS = 9
#: A computed value in a JSON document can have more digits than a column.
_MAX_DIGITS = 81
_EXACT = Context(prec=_MAX_DIGITS)


class DecimalFormat:
    def __init__(self, precision: int, scale: int) -> None:
        if not (0 < precision <= _MAX_DIGITS and scale <= precision):
            raise ValueError(f"DECIMAL({precision},{scale}) is invalid")
        whole_groups, leading_digits = divmod(precision - scale, _GROUP_DIGITS)
        fraction_groups, trailing_digits = divmod(scale, _GROUP_DIGITS)
        digits = [leading_digits, *[_GROUP_DIGITS] * (whole_groups + fraction_groups), trailing_digits]
        #: The limit and the number of bits of each group, from the least significant one on.
        self._groups = [(10**count, min((count + 1) // 2, 4) * 8) for count in reversed(digits) if count]
        self._scale = scale
        self.size_bytes = sum(bits for _, bits in self._groups) // 8
        self._sign_bit = 1 << self.size_bytes * 8 - 1

    def decode(self, data: bytes) -> Decimal:
        packed = int.from_bytes(data, "big")
        is_negative = packed < self._sign_bit
        packed ^= self._sign_bit - is_negative
        number, weight = 0, 1
        for limit, bits in self._groups:
            packed, group = divmod(packed, 1 << bits)
            if group >= limit:
                raise ValueError("a DECIMAL has invalid digits")
            number += group * weight
            weight *= limit
        return Decimal(-number if is_negative else number).scaleb(-self._scale, _EXACT)

    def encode(self, value: Decimal) -> bytes:
        number = int(_EXACT.scaleb(value, self._scale))
        rest, packed, shift = abs(number), 0, 0
        for limit, bits in self._groups:
            rest, group = divmod(rest, limit)
            packed |= group << shift
            shift += bits
        if rest:
            raise ValueError("a DECIMAL exceeds its precision")
        return (packed ^ self._sign_bit - (number < 0)).to_bytes(self.size_bytes, "big")
