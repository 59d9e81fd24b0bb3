"""Generate skewed tables with overlapping indexes, and queries that several plans can answer."""

from __future__ import annotations

import random
from dataclasses import dataclass
from itertools import accumulate

_COLUMNS = ("tenant", "status", "owner", "at", "ref")
_PAIRS = (("tenant", "status"), ("tenant", "at"), ("status", "at"), ("owner", "status"), ("tenant", "owner"))
_ORDERS = ("at", "at DESC", "id DESC", "owner", "owner DESC", "status DESC")
_OWNER_INDEXES = ("PRIMARY", "region", "email")


@dataclass
class SkewedQuery:
    """Has a query without its FROM clause, so that a test can write that with hints."""

    items: str
    where: str
    order: str
    limit: str
    is_join: bool

    def write(self, tables: str = "", limit: str | None = None) -> str:
        tables = tables or ("item i JOIN owner o" if self.is_join else "item i")
        limit = self.limit if limit is None else limit
        return f"SELECT {self.items} FROM {tables} WHERE {self.where} {self.order} {limit}"


class SkewedTables:
    """The seed decides the skew, the indexes, the type of the key, and whether the rare statuses are recent."""

    def __init__(self, seed: int, size: int) -> None:
        rng = self.rng = random.Random(seed)
        self.has_random_keys = seed % 2 == 1
        self.indexes = {"_".join(parts): parts for parts in [*zip(_COLUMNS), *rng.sample(_PAIRS, 2)]}
        owners = size // 10
        tenants, statuses = self._draw(30, size, rng.uniform(1, 2.5)), self._draw(5, size, rng.uniform(3, 6))
        if rng.random() < 0.5:
            statuses.sort(key=lambda status: (status > 1) + rng.random() * 1.1)
        drawn = zip(tenants, statuses, self._draw(owners, size, 1), strict=True)
        self.items = [
            (f"{rng.getrandbits(64):x}" if self.has_random_keys else at + 1, tenant, f"s{status}", owner,
             at // 4 + rng.randrange(5), f"r{rng.randrange(size)}", rng.randrange(10))
            for at, (tenant, status, owner) in enumerate(drawn)
        ]  # fmt: skip
        self.owners = [(at, region, f"o{at}@example.com") for at, region in enumerate(self._draw(20, owners, 2), 1)]

    def _draw(self, distinct: int, count: int, exponent: float) -> list[int]:
        """Return numbers with a Zipf distribution."""
        values = range(1, distinct + 1)
        return self.rng.choices(values, cum_weights=list(accumulate(value**-exponent for value in values)), k=count)

    def list_statements(self) -> list[str]:
        keys = ", ".join(f"KEY {name} ({', '.join(parts)})" for name, parts in self.indexes.items())
        return [
            "DROP TABLE IF EXISTS item, owner",
            f"CREATE TABLE item (id {'CHAR(16)' if self.has_random_keys else 'INT'} PRIMARY KEY, tenant INT, "
            f"status VARCHAR(9), owner INT, at INT, ref VARCHAR(20), n INT, {keys})",
            "CREATE TABLE owner (id INT PRIMARY KEY, region INT, email VARCHAR(60), KEY (region), KEY (email))",
            f"INSERT INTO item VALUES {', '.join(map(str, self.items))}",
            f"INSERT INTO owner VALUES {', '.join(map(str, self.owners))}",
        ]

    def _choose_value(self, position: int) -> object:
        """Return the value of a random row, which is usually a common one, or a random one of the distinct values."""
        values = [row[position] for row in self.items]
        return self.rng.choice(values if self.rng.random() < 0.6 else sorted(set(values)))

    def _make_condition(self, column: str) -> str:
        rng, position = self.rng, 1 + _COLUMNS.index(column)
        value, other = self._choose_value(position), self._choose_value(position)
        if column == "at":
            return rng.choice([f"i.at > {value}", f"i.at < {value}", f"i.at BETWEEN {value} AND {value} + 20"])
        if column == "status" and rng.random() < 0.2:
            return f"i.status <> {value!r}"
        if column == "ref" and rng.random() < 0.5:
            return f"i.ref LIKE '{value[: rng.randrange(1, 4)]}%'"
        return f"i.{column} IN ({value!r}, {other!r})" if rng.random() < 0.2 else f"i.{column} = {value!r}"

    def make_query(self) -> SkewedQuery:
        rng = self.rng
        conditions = [self._make_condition(column) for column in rng.sample(_COLUMNS, rng.randint(1, 3))]
        if len(conditions) > 1 and rng.random() < 0.2:
            conditions[-2:] = [f"({' OR '.join(conditions[-2:])})"]
        if rng.random() < 0.2:
            conditions.append(f"i.n < {rng.randrange(1, 10)}")
        _, region, email = rng.choice(self.owners)
        of_owner = rng.choice([f"o.region = {region}", f"o.region = {rng.randint(1, 20)}", f"o.email = '{email}'"])
        if is_join := rng.random() < 0.3:
            conditions += ["o.id = i.owner", of_owner]
        elif rng.random() < 0.1:
            conditions.append(f"i.owner IN (SELECT o.id FROM owner o WHERE {of_owner})")
        elif rng.random() < 0.1:
            conditions.append(f"EXISTS (SELECT * FROM owner o WHERE o.id = i.owner AND {of_owner})")
        order = f"ORDER BY i.{rng.choice(_ORDERS)}" if rng.random() < 0.67 else ""
        limit = rng.choice(["", "LIMIT 1", "LIMIT 10", "LIMIT 25", "LIMIT 10 OFFSET 40"]) if order else ""
        items = "COUNT(*), SUM(i.n)" if not order and rng.random() < 0.4 else "i.id, i.n"
        return SkewedQuery(items, " AND ".join(conditions), order, limit, is_join)

    def list_hinted(self, query: SkewedQuery) -> list[str]:
        """Return the query with each index and join order that its clauses could use."""
        used = [name for name, parts in self.indexes.items() if f"i.{parts[0]}" in query.where + query.order]
        items = [f"item i FORCE INDEX ({name})" for name in ("PRIMARY", *used)]
        if query.is_join:
            items = [f"{item} STRAIGHT_JOIN owner o FORCE INDEX (PRIMARY)" for item in items] + [
                f"owner o FORCE INDEX ({index}) STRAIGHT_JOIN item i FORCE INDEX ({name})"
                for index in _OWNER_INDEXES
                for name in used
                if f"o.{index}" in query.where and ("owner" in name or index == "email")
            ]
        return list(map(query.write, items))
