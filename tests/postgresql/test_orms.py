"""SQLAlchemy, Alembic, pandas and pgbench create and use tables as they do in PostgreSQL."""

import pandas as pd
import pytest
import sqlalchemy as sa
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from alembic.operations import Operations
from sqlalchemy import orm

from tests.support.postgresql_tools import dump, format_url, run_tool


class Base(orm.DeclarativeBase):
    pass


class Author(Base):
    __tablename__ = "author"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    name = orm.mapped_column(sa.String(40), unique=True, index=True, comment="full name")
    created = orm.mapped_column(sa.DateTime(timezone=True), server_default=sa.func.now())
    books = orm.relationship("Book", cascade="all, delete-orphan")


class Book(Base):
    __tablename__ = "book"
    id: orm.Mapped[int] = orm.mapped_column(sa.Identity(), primary_key=True)
    author_id: orm.Mapped[int] = orm.mapped_column(sa.ForeignKey("author.id"))
    title: orm.Mapped[str]
    price = orm.mapped_column(sa.Numeric(8, 2), sa.CheckConstraint("price >= 0"), server_default="0")


def create_engine(connection, driver="psycopg"):
    return sa.create_engine(format_url(connection, f"postgresql+{driver}"), poolclass=sa.NullPool)


def test_orm_application(pg):
    engine = create_engine(pg)
    Base.metadata.create_all(engine)
    with orm.Session(engine) as session:
        ann, bob = Author(name="Ann", books=[Book(title="a"), Book(title="b")]), Author(books=[Book(title="c")])
        session.add_all([ann, bob])
        session.commit()
        ann.books[0].price += 5
        session.delete(bob)
        session.commit()
        totals = sa.select(Author.name, sa.func.sum(Book.price)).join(Book).group_by(Author.id)
        assert session.execute(totals).all() == [("Ann", 5)]
        context = MigrationContext.configure(session.connection(), opts={"compare_server_default": True})
        assert compare_metadata(context, Base.metadata) == []
    Base.metadata.drop_all(engine)
    assert sa.inspect(engine).get_table_names() == []


@pytest.mark.exhaustive  # test_ddl.py has these kinds of statements, and the previous test uses Alembic
def test_alembic_migration(pg, oracle):
    for server in (pg, oracle):
        with create_engine(server, "psycopg2").begin() as connection:
            Base.metadata.create_all(connection)
            op = Operations(MigrationContext.configure(connection))
            op.add_column("book", sa.Column("sold", sa.Boolean, nullable=False, server_default=sa.false()))
            op.alter_column("book", "title", type_=sa.String(80), nullable=True, new_column_name="name")
            op.create_unique_constraint("one_name", "book", ["author_id", "name"])
            op.drop_constraint("book_author_id_fkey", "book")
            op.create_foreign_key("wrote", "book", "author", ["author_id"], ["id"], ondelete="CASCADE")
            op.drop_index("ix_author_name")
            op.drop_column("author", "created")
            op.rename_table("author", "writer")
    assert dump(pg) == dump(oracle)


def test_pandas_round_trip(pg):
    columns = {"n": [1, 2], "f": [0.1, None], "b": [True, False], "at": pd.to_datetime(["2020-01-01 01:02:03", None])}
    frame, engine = pd.DataFrame(columns, index=pd.Index(["a", "é"], name="key")), create_engine(pg, "psycopg2")
    for _ in range(2):
        frame.to_sql("frame", engine, if_exists="replace")
    pd.testing.assert_frame_equal(pd.read_sql_table("frame", engine, index_col="key").sort_index(), frame)


def test_pgbench_initializes(pg):
    run_tool("pgbench", pg, "-i", "--foreign-keys")
    assert pg.execute("SELECT count(*) FROM pgbench_accounts").fetchone() == (100_000,)
