"""Locks on everything that a statement reads: joined tables, subqueries, views, and scans that end at a LIMIT.

InnoDB takes these locks while it reads. DuckDB can't, so they are taken first, table by table, in the order of a nested
loop join: the index ranges of the first table, then the ranges of the next table that the locked rows lead to, and so
on. Afterwards nothing that the statement reads can change, and it runs on the newest committed state.

`blocks` flattens a query into tables and conditions, `access` gets their order and indexes from the access planner,
`index_choice` finds the ranges, `planner` makes the queries that find the rows, and `table_reads` takes the locks.
"""
