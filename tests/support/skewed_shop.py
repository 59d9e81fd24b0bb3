"""Generate a shop whose data is as uneven as a real application's.

Tenant 1 owns 60% of the customers and their orders, tenant 2 owns 5%, and tenants 3 to 352 own 0.1% each. 99% of the
orders have the status `done`. Within a table, the times ascend with the ids and have no duplicates.
"""

from __future__ import annotations

import hashlib
import json
import random
import uuid
from collections.abc import Iterator
from datetime import datetime, timedelta
from itertools import islice

#: The rows of each table at scale 1, and its columns and indexes.
TABLES = {
    "customers": (
        30_000,
        """id INT PRIMARY KEY, tenant_id INT NOT NULL, email VARCHAR(100) NOT NULL UNIQUE, name VARCHAR(60) NOT NULL,
        country CHAR(2) NOT NULL, deleted_at DATETIME, KEY (tenant_id), KEY (name), KEY (country), KEY (deleted_at)""",
    ),
    "orders": (
        150_000,
        """id BIGINT AUTO_INCREMENT PRIMARY KEY, uuid CHAR(36) NOT NULL UNIQUE, tenant_id INT NOT NULL,
        customer_id INT NOT NULL, status VARCHAR(12) NOT NULL, reference VARCHAR(32) NOT NULL,
        total DECIMAL(10,2) NOT NULL, created_at DATETIME NOT NULL, details JSON, note TEXT, KEY (customer_id),
        KEY (tenant_id), KEY tenant_status (tenant_id, status), KEY tenant_created (tenant_id, created_at),
        KEY (status), KEY (created_at), KEY (reference)""",
    ),
    "items": (
        180_000,
        """id BIGINT AUTO_INCREMENT PRIMARY KEY, order_id BIGINT NOT NULL, product_id INT NOT NULL,
        quantity INT NOT NULL, KEY (order_id), KEY (product_id)""",
    ),
    "payments": (
        40_000,
        """id CHAR(36) PRIMARY KEY, order_id BIGINT NOT NULL, provider VARCHAR(12) NOT NULL,
        created_at DATETIME NOT NULL, KEY (order_id), KEY (provider), KEY (created_at)""",
    ),
    "jobs": (
        20_000,
        """id BIGINT PRIMARY KEY, queue VARCHAR(20) NOT NULL, state VARCHAR(12) NOT NULL, priority INT NOT NULL,
        run_at DATETIME NOT NULL, KEY (queue), KEY (state), KEY (priority, run_at), KEY (run_at)""",
    ),
    "posts": (
        15_000,
        """id BIGINT PRIMARY KEY, author_id INT NOT NULL, type VARCHAR(20) NOT NULL, status VARCHAR(20) NOT NULL,
        slug VARCHAR(200) NOT NULL, created_at DATETIME NOT NULL, body TEXT,
        KEY (type, status, created_at, id), KEY (slug(191)), KEY (author_id)""",
    ),
    "post_meta": (
        45_000,
        """id BIGINT PRIMARY KEY, post_id BIGINT NOT NULL, meta_key VARCHAR(255), meta_value LONGTEXT, KEY (post_id),
        KEY (meta_key(191))""",
    ),
    "follows": (
        20_000,
        "id INT PRIMARY KEY, follower_id INT NOT NULL, author_id INT NOT NULL, KEY (follower_id), KEY (author_id)",
    ),
}
SMALL_TENANTS = range(3, 353)
_TENANTS = [1] * 600 + [2] * 50 + list(SMALL_TENANTS)
_PRODUCTS = 5000
_START, _PERIOD_S = datetime(2024, 1, 1), 730 * 86_400
_WORDS = ("please", "deliver", "before", "noon", "gift", "wrap", "call", "invoice", "door", "fragile", "thanks")
_INSERT_ROWS = 2000

_Row = tuple[int | float | str | None, ...]


def make_uuid(number: int) -> str:
    """Return the random UUID of the order or payment with this number."""
    return str(uuid.UUID(bytes=hashlib.sha256(str(number).encode()).digest()[:16], version=4))


def make_reference(order_id: int) -> str:
    return f"R-{order_id * 7_368_787 % 10**9:09d}"


def find_tenant(customer_id: int) -> int:
    return _TENANTS[customer_id * 387 % len(_TENANTS)]


class SkewedShop:
    """The shop has 500,000 rows at scale 1. The same scale and seed give the same rows."""

    def __init__(self, scale: float = 1.0, seed: int = 0) -> None:
        self.rows = {table: max(10, round(rows * scale)) for table, (rows, _) in TABLES.items()}
        self._seed = seed
        self._authors = self.rows["follows"] // 10
        self._customers = random.Random(seed).choices(range(1, self.rows["customers"] + 1), k=self.rows["orders"])
        self._huge_tenant_orders = [n for n, customer in enumerate(self._customers, 1) if find_tenant(customer) == 1]

    def generate_statements(self, *tables: str) -> Iterator[str]:
        """Yield the statements that create and fill `tables`, or all tables, in the current database."""
        makers = {
            "customers": self._make_customer,
            "orders": self._make_order,
            "items": self._make_item,
            "payments": self._make_payment,
            "jobs": self._make_job,
            "posts": self._make_post,
            "post_meta": self._make_post_meta,
            "follows": self._make_follow,
        }
        for table in tables or TABLES:
            yield f"CREATE TABLE {table} ({TABLES[table][1]})"
            rng, numbers = random.Random(f"{self._seed} {table}"), iter(range(1, self.rows[table] + 1))
            while batch := [makers[table](number, rng) for number in islice(numbers, _INSERT_ROWS)]:
                yield f"INSERT INTO {table} VALUES {', '.join(map(_write_row, batch))}"

    def choose_values(self, rng: random.Random) -> dict[str, int | str]:
        """Return values for a query. The first five belong to the same order of tenant 1."""
        order = rng.choice(self._huge_tenant_orders)
        customer = self._customers[order - 1]
        return {
            "order": order,
            "uuid": make_uuid(order),
            "reference": make_reference(order),
            "customer": customer,
            "email": f"user{customer}@example.com",
            "other_customer": self._choose_id("customers", rng),
            "early_order": rng.randint(1, self.rows["orders"] // 2),
            "small_tenant": rng.choice(SMALL_TENANTS),
            "payment": make_uuid(self._choose_id("payments", rng)),
            "product": rng.randint(2, _PRODUCTS),
            "post": self._choose_id("posts", rng),
            "author": rng.randint(1, self._authors),
            "time": self._find_time("orders", self._choose_id("orders", rng)),
            "digit": rng.randint(1, 9),
        }

    def _choose_id(self, table: str, rng: random.Random) -> int:
        return rng.randint(1, self.rows[table])

    def _find_time(self, table: str, number: int) -> str:
        return str(_START + timedelta(seconds=number * _PERIOD_S // self.rows[table]))

    def _make_customer(self, number: int, rng: random.Random) -> _Row:
        name, country = f"Name {self._choose_id('customers', rng)}", _choose(rng, 0.9, "US", "DE", "FR", "JP", "NZ")
        deleted_at = self._find_time("customers", number) if rng.random() < 0.02 else None
        return number, find_tenant(number), f"user{number}@example.com", name, country, deleted_at

    def _make_order(self, number: int, rng: random.Random) -> _Row:
        customer = self._customers[number - 1]
        details = {"channel": _choose(rng, 0.8, "web", "app", "phone"), "address": _make_text(rng, 14)}
        return (
            number,
            make_uuid(number),
            find_tenant(customer),
            customer,
            _choose(rng, 0.99, "done", "new", "paid", "failed"),
            make_reference(number),
            rng.randrange(50_000) / 100,
            self._find_time("orders", number),
            json.dumps(details),
            _make_text(rng, 58),
        )

    def _make_item(self, number: int, rng: random.Random) -> _Row:
        product = 1 if rng.random() < 0.3 else rng.randint(2, _PRODUCTS)
        return number, self._choose_id("orders", rng), product, rng.randint(1, 5)

    def _make_payment(self, number: int, rng: random.Random) -> _Row:
        provider = _choose(rng, 0.95, "card", "bank", "voucher")
        return make_uuid(number), self._choose_id("orders", rng), provider, self._find_time("payments", number)

    def _make_job(self, number: int, rng: random.Random) -> _Row:
        state = "ready" if number > self.rows["jobs"] * 0.995 else _choose(rng, 0.995, "done", "failed")
        queue = _choose(rng, 0.9, "default", "mail", "export")
        return number, queue, state, rng.randrange(3), self._find_time("jobs", number)

    def _make_post(self, number: int, rng: random.Random) -> _Row:
        kind = _choose(rng, 0.9, "post", "page", "attachment")
        status = _choose(rng, 0.95, "publish", "draft", "private")
        author, created_at = rng.randint(1, self._authors), self._find_time("posts", number)
        return number, author, kind, status, f"post-{number}", created_at, _make_text(rng, 40)

    def _make_post_meta(self, number: int, rng: random.Random) -> _Row:
        key = _choose(rng, 0.998, ("views", "thumbnail", "editor")[number % 3], "featured")
        return number, (number + 2) // 3, key, str(rng.randrange(1000))

    def _make_follow(self, number: int, rng: random.Random) -> _Row:
        return number, rng.randint(1, self._authors), rng.randint(1, self._authors)


def _choose(rng: random.Random, share: float, common: str, *rare: str) -> str:
    return common if rng.random() < share else rng.choice(rare)


def _make_text(rng: random.Random, words: int) -> str:
    return " ".join(rng.choices(_WORDS, k=words))


def _write_row(row: _Row) -> str:
    return f"({', '.join('NULL' if value is None else repr(value) for value in row)})"
