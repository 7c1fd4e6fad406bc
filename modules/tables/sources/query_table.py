"""Runs one SELECT in DuckDB, for duckdb_query.cc; see table_script.py.

Standard input has the request as JSON. Each step prints one line of JSON:

    columns   the places of the columns that the query may read, for each table
    check     null, if the query suits the tables' types
    run       the result's rows and warnings, and then the result as typed CSV

Only errors with the code UNKNOWN may contain data.
"""

from __future__ import annotations

import dataclasses
import itertools
import json
import re
import sys
from collections.abc import Sequence
from typing import Any

from query_rules import Query, QueryError
from table_script import OUT_OF_RANGE, UNKNOWN, declare, fail, limit_memory, line, load, private

# A column of "" has no value, and one of "letter" may be psql's t and f. "mixed" has some texts
# among numbers or dates. Decimals are exact, so that 1.4 - 1.1 >= 0.3, and have room for a median.
TYPES = {"": "VARCHAR", "text": "VARCHAR", "mixed": "VARCHAR", "boolean": "BOOLEAN",
         "letter": "BOOLEAN", "integer": "INTEGER", "bigint": "BIGINT", "decimal": "DECIMAL(20, 6)",
         "double": "DOUBLE", "date": "DATE", "timestamp": "TIMESTAMP", "utc": "TIMESTAMPTZ"}
CODE_NAMES = r"(.*code|icd_?(9|10)?(cm)?|dx|diag(nosis)?|(condition|procedure)_source_value)_?\d*"
# DuckDB divides in binary, where 1.2 / 0.8 < 1.5. Its // of doubles refuses a divisor of 0.
DECIMAL_ARITHMETIC = """
    CREATE MACRO "/"("#a", "#b") AS printf('%.15g', "#a"::DOUBLE // "#b"::DOUBLE)::DOUBLE;
    CREATE MACRO round("#x") AS system.main.round("#x"), ("#x", "#n") AS cast_to_type(
        coalesce(system.main.round(TRY_CAST(TRY_CAST("#x" AS TEXT) AS DECIMAL(38, 20)), "#n")::TEXT,
                 "#x"::TEXT), system.main.round("#x", "#n"))"""
# For the types of a result: Parley's type, and the field of typed CSV.
FIELDS = [
    ("BOOLEAN", "boolean", "upper({0}::TEXT)"),
    (r'\w*INT(EGER)?|DECIMAL\(\d+,0\)|"NULL"', "number", "{0}::TEXT"),
    (r"DECIMAL\(\d+,\d+\)", "number", "rtrim(rtrim({0}::TEXT, '0'), '.')"),
    ("DOUBLE|FLOAT", "number",
     r"CASE WHEN NOT isnan({0}) THEN regexp_replace({0}::TEXT, '\.0$', '') END"),
    (r"DATE|TIMESTAMP[\w ]*", "date", "{0}::TEXT"),
    (r"VARCHAR[\w .]*|UUID|ENUM.*\)", "text",
     "chr(0) || replace({0}::TEXT, chr(0), chr(65533)) || chr(0)")]


def identifier(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


@dataclasses.dataclass
class Column:
    name: str
    type: str
    declared: bool = False
    label: str = ""
    levels: Sequence[str] = ()
    marks: Sequence[str] = ()  # The texts that stand for NULL.
    zones: Sequence[int] = ()
    is_unit: bool = False  # It identifies persons.
    is_guess: bool = False  # Only a quoted constant suggests that these numbers are codes.


@dataclasses.dataclass
class Table:
    name: str
    columns: list[Column]
    names: Sequence[str] = ()  # Of all offered columns, in the first step.
    file: int = -1
    cover: str = ""  # For a hidden table, the text that replaces its warnings.
    literal: bool | None = None  # The option missing=empty.


def choose_type(query: Query, column: Column) -> None:
    """Text files do not say whether 250.10 is a code, but a query that treats it as one does."""
    name = column.name
    if column.type in ("timestamp", "utc") and column.zones == [0]:
        column.type = "utc"
    elif column.zones and name.lower() in query.names and re.search(
            r"time\s*zone|timestamptz", query.sql, re.I):
        raise QueryError(f"column {name} is read on its local clock, without its zone; to convert "
                         "between zones, the site must export it in UTC")
    if column.declared or column.type == "text":
        return
    if column.type == "letter" and re.search("sex|gender|geschl|sesso", name, re.I):
        column.type = "text"
    if column.type == "decimal" and re.fullmatch(CODE_NAMES, name, re.I):
        column.type = "text"
    if name.lower() not in query.names:
        return
    if column.type == "mixed" and not (query.only_casts(name) or query.takes_as_text(name)):
        raise QueryError(
            f"column {name} mixes numbers or dates with text, or has ambiguous dates, so the site "
            f"needs replace=, dates= or type=; to take it as it is, write CAST({name} AS TEXT)")
    strings = query.compared_strings(name)
    is_fraction = column.type in ("decimal", "double")
    if column.type == "letter":
        if query.takes_as_text(name) or strings - {"t", "f", "true", "false", "0", "1"}:
            column.type = "text"
    elif is_fraction or column.type in ("integer", "bigint"):
        if query.takes_as_text(name) or any(re.match(r"[0A-Z]\d", text) for text in strings) or (
                is_fraction and query.only_casts(name, "VARCHAR|TEXT")):
            column.type = "text"
        elif is_fraction and not query.orders(name) and any("." in text for text in strings):
            column.type, column.is_guess = "text", True


def create_tables(db: Any, tables: list[Table]) -> None:
    for table in tables:
        types = {column.name: TYPES[column.type] for column in table.columns}
        db.execute(f"CREATE OR REPLACE TABLE {identifier(table.name)} (" + ",".join(
            f"{identifier(name)} {kind}" for name, kind in types.items()) + ")")


def bind(db: Any, query: Query, tables: list[Table], may_know_more: bool) -> None:
    """Creates empty tables, and checks the query. A column without values gets any type that fits.

    If `may_know_more`, such a column may have values that the caller has not seen.
    """
    volatile = {name for name, in db.execute(
        "SELECT function_name FROM duckdb_functions() WHERE stability = 'VOLATILE'").fetchall()}
    columns = [column for table in tables for column in table.columns]
    for column in columns:
        # A name that two tables share does not show which of them the query treats as text.
        before = column.type
        choose_type(query, column)
        if column.type == "text" != before and query.orders(column.name) and sum(
                other.name.lower() == column.name.lower() for other in columns) > 1:
            column.type = before
    empty = [column for column in columns if not column.type and column.name.lower() in query.names]

    def attempt(types: Sequence[str]) -> QueryError | None:
        for column, kind in zip(empty, types):
            column.type = kind
        create_tables(db, tables)
        try:
            query.check_plan(volatile - {"error"})
            result_fields(result := db.sql(query.sql))
            for unit in {x.name.lower() for x in columns if x.is_unit}.difference(
                    map(str.lower, result.columns)):
                raise QueryError(f"the result must have {unit}, by which the site counts persons")
        except QueryError as error:
            return error
        return None

    known = {column.name.lower(): column.type for column in columns if column.type}
    first = [known.get(column.name.lower()) or (
        "text" if query.takes_as_text(column.name) else
        "date" if re.search("date|day$|time|start|stop|end$", column.name, re.I) else
        "text" if query.compared_strings(column.name) else "double") for column in empty]
    error = attempt(first)
    if error is None or (error.of_types and empty and may_know_more):
        return
    # Tries the guesses that differ from the first in one column, then in two, and so on.
    others = ([dict(zip(places, kinds)).get(i, kind) for i, kind in enumerate(first)]
              for count in range(1, len(empty) + 1)
              for places in itertools.combinations(range(len(empty)), count)
              for kinds in itertools.product(
                  ["date", "integer", "text", "boolean", "timestamp", "double"], repeat=count))
    if not error.of_types or all(map(attempt, itertools.islice(others, 500))):
        raise error


def result_fields(result: Any) -> list[tuple[str, str]]:
    fields = []
    names = [name.lower() for name in result.columns]
    for i, (name, kind) in enumerate(zip(result.columns, map(str, result.types))):
        if name.lower() in names[:i]:
            raise QueryError(f"the result has two columns named {name}; rename one with AS, or "
                             "join with USING")
        found = next((each for each in FIELDS if re.fullmatch(each[0], kind)), None)
        if found is None:
            raise QueryError(
                f"the result's column {name} has the type {kind}, but must be a number, boolean, "
                "date or text; for days, subtract as in b::date - a::date", of_types=True)
        fields.append((found[1], f"coalesce({found[2].format(identifier(name))}, 'NA')"))
    return fields


def doubts_about(query: Query, column: Column, text: str) -> dict[str, str]:
    """Returns possible warnings, each with the condition on the column's `text` that causes it."""
    name = column.name
    advice = f"set type={name}:text if they are codes, or else type={name}:number"
    if column.type == "decimal":
        return {f"column {name} has numbers such as 1.1 and 1.10, which count as equal; {advice}":
                f"bool_or({text} LIKE '%._%0') AND bool_or({text} LIKE '%._')"}
    if column.is_guess:
        strings = ", ".join(map(private, query.compared_strings(name)))
        return {f"column {name} is compared as text, so 1.1 and 1.10 differ; {advice}":
                f"bool_or({text} NOT IN ({strings}) AND list_contains("
                f"TRY_CAST([{strings}] AS DOUBLE[]), TRY_CAST({text} AS DOUBLE)))"}
    if column.type == "text" and query.orders(name):
        return {f"column {name} has durations, but is ordered as text; cast it to INTERVAL":
                rf"bool_or(regexp_matches({text}, '^-?\d+( day| mon| year|\d\d:\d\d)'))"}
    return {}


def rows_of(table: Table) -> str:
    places = {f"c{i}": "VARCHAR" for i in range(len(table.columns) + 1)}
    return (f"read_csv('/proc/self/fd/{table.file}', columns = {places}, auto_detect = false, "
            "header = false, delim = ',', quote = '\"', escape = '\"', new_line = '\\n', "
            "allow_quoted_nulls = false, buffer_size = 2100000)")


def clock_and_instant(text: str) -> tuple[str, str]:
    """Returns expressions for a time as duckdb_query.cc writes it. The instant needs an offset."""
    clock = f"TRY_CAST(split_part({text}, '@', 1) AS TIMESTAMP)"
    offset = f"to_minutes(TRY_CAST(split_part({text}, '@', 2) AS INTEGER))"
    return clock, f"timezone('UTC', {clock} - {offset})"


def choose_zone(db: Any, query: Query, tables: list[Table]) -> None:
    """Lets times with several offsets, as around summer time, be instants as in PostgreSQL.

    Their dates and hours stay local if the session gets a zone that has all those offsets.
    """
    zoned = [(table, i, column) for table in tables for i, column in enumerate(table.columns, 1)
             if column.zones and column.type == "timestamp" and column.name.lower() in query.names]
    if len({zone for _, _, column in zoned for zone in column.zones}) < 2:
        return
    times = " UNION ALL ".join(
        "SELECT {} AS clock, {} AS instant, split_part(c{}, '@', 2) AS minutes FROM {}".format(
            *clock_and_instant(f"c{i}"), i, rows_of(table)) for table, i, _ in zoned)
    # A zone that fits the first and last time of each month and offset fits those between.
    zone = db.execute(f"""
        WITH ends AS (
            SELECT unnest([min(clock), max(clock)]) AS clock,
                   unnest([min(instant), max(instant)]) AS instant
            FROM ({times}) WHERE instant IS NOT NULL GROUP BY date_trunc('month', clock), minutes)
        SELECT min(name) FROM (SELECT name FROM pg_timezone_names(), ends GROUP BY name
                               HAVING bool_and(timezone(name, instant) = clock))
        """).fetchall()[0][0]
    if zone is None:
        raise QueryError("the times have offsets from UTC that no single time zone has, so their "
                         "dates are ambiguous; the site must export them in one zone")
    db.execute(f"SET TimeZone = '{zone}'")
    for _, _, column in zoned:
        column.type, column.zones = "utc", [0]


def fill_table(db: Any, query: Query, table: Table) -> list[str]:
    """Returns warnings about its columns."""
    rows = rows_of(table)
    # A table with NA among its numbers is from a program such as R.
    has_marks = any(column.marks and TYPES[column.type] != "VARCHAR" for column in table.columns)
    values, doubts, warnings = [], {}, []
    for i, column in enumerate(table.columns, 1):
        marks, named = set(column.marks), column.name.lower() in query.names
        if marks and TYPES[column.type] == "VARCHAR" and table.literal is not False:
            marks = set() if table.literal else marks - query.compared_strings(column.name)
            if marks and named and not has_marks:
                warnings.append(f"column {column.name} has texts such as NA, which count as "
                                "missing; set missing=empty if they are codes, or else missing=na")
        text = f"c{i}"
        if marks:
            text = f"(CASE WHEN c{i} NOT IN ({', '.join(map(private, marks))}) THEN c{i} END)"
        if column.zones and TYPES[column.type] != "VARCHAR":
            clock, instant = clock_and_instant(text)
            text = f"coalesce({instant}, {clock})" if column.type == "utc" else clock
        values.append(text + ("::DECIMAL(18, 6)" if column.type == "decimal" else ""))
        if named and not column.declared:
            doubts.update(doubts_about(query, column, text))
    db.execute(f"INSERT INTO {identifier(table.name)} SELECT {', '.join(values)} FROM {rows}")
    if doubts:
        warnings += itertools.compress(
            doubts, db.execute(f"SELECT {', '.join(doubts.values())} FROM {rows}").fetchall()[0])
    return [f"{table.name}: {warning}" for warning in warnings]


def run_query(db: Any, query: Query, tables: list[Table], max_rows: int) -> None:
    columns = [column for table in tables for column in table.columns]
    warnings: list[str] = []
    shown: list[str] = []
    for table in tables:
        warnings += (own := fill_table(db, query, table))
        shown += [table.cover or warning for warning in own]
    sql = query.with_exact_means()
    db.execute(DECIMAL_ARITHMETIC)
    result = db.sql(sql)
    fields = result_fields(result)
    result.limit(min(max_rows, 2**60) + 1).create('"#result"')
    rows = db.execute('SELECT count(*) FROM "#result"').fetchall()[0][0]
    if rows > max_rows:
        fail(f"the result has more than {max_rows} rows (max_query_rows)", OUT_OF_RANGE)
    print(json.dumps({"rows": rows, "warnings": warnings}))
    for warning in dict.fromkeys(shown):
        line("#parley-note", "warning: " + warning)
    # A column that is selected unchanged keeps its label and its levels.
    sources = {alias: column for column in reversed(columns) if column.label or column.levels
               for alias in query.aliases(column.name)}
    computed = {x.get("alias", "").lower() for x in query.expressions if "column_names" not in x}
    for name, (kind, _) in zip(result.columns, fields):
        source = sources.get(name.lower(), Column(name, ""))
        if kind == "text" and source.levels and db.execute(
                f'SELECT bool_and(list_contains(?, {identifier(name)}::TEXT)) FROM "#result"',
                [source.levels]).fetchall()[0][0] is not False:
            declare(name, "category", source.label, source.levels)
        else:
            declare(name, kind, "" if name.lower() in computed else source.label)
    line(*result.columns)
    db.execute(f"""SELECT concat_ws(',', {', '.join(x for _, x in fields)}) FROM "#result" """)
    while batch := db.fetchmany(2048):
        print("\n".join([row for row, in batch]))


def connect(duckdb: Any, megabytes: int, tables: list[Table]) -> Any:
    """Follows "Securing DuckDB" in its manual. One thread makes sums and row orders repeatable."""
    db = duckdb.connect(config={
        "threads": 1, "async_threads": 1, "memory_limit": f"{megabytes}MB", "temp_directory": "",
        "autoinstall_known_extensions": False, "autoload_known_extensions": False,
        "python_enable_replacements": False, "ieee_floating_point_ops": False,
        "default_null_order": "NULLS_LAST_ON_ASC_FIRST_ON_DESC"})
    db.execute(f"""
        SET TimeZone = 'UTC'; SET Calendar = 'gregorian'; SET enable_progress_bar = false;
        SET allowed_paths = {[f'/proc/self/fd/{table.file}' for table in tables]};
        SET enable_external_access = false""")
    limit_memory(megabytes * 1_200_000 + 600_000_000)  # DuckDB does not count everything.
    return db


def main(step: str) -> None:
    # DuckDB would import these if it can, which takes longer than most queries.
    sys.modules.update(dict.fromkeys(["numpy", "pandas", "pyarrow"]))  # type: ignore[arg-type]
    duckdb = load("duckdb", "duckdb")
    request = json.load(sys.stdin)
    tables = [Table(**table | {"columns": [Column(**each) for each in table.get("columns", [])]})
              for table in request["tables"]]
    try:
        if len({table.name.lower() for table in tables}) < len(tables):
            raise QueryError("two tables have the same name")
        db = connect(duckdb, request["megabytes"], tables)
        query = Query(db, request["sql"])
        encoded = bytearray(query.sql.encode())  # As a subquery, it may have no semicolon.
        for start, _ in duckdb.tokenize(query.sql):
            encoded[start:start + 1] = encoded[start:start + 1].replace(b";", b" ")
        query.sql = encoded.decode()
        if step == "columns":
            every = query.reads_all_columns()
            print([[i for i, name in enumerate(table.names) if every or name.lower() in query.names]
                   or [0] for table in tables])
            return
        if step == "run":
            choose_zone(db, query, tables)
        bind(db, query, [table for table in tables if table.columns], step == "check")
        db.execute("SET lock_configuration = true")
        if step == "check":
            print("null")
        else:
            run_query(db, query, tables, request["rows"])
    except QueryError as error:
        text, at = request["sql"].encode(), error.position
        fail("invalid SQL%s: %s" % (
            "" if at is None or at > len(text) else " in line %d" % (text[:at].count(b"\n") + 1),
            error))
    except RecursionError:
        fail("invalid SQL: it is nested too deeply")
    except (MemoryError, duckdb.OutOfMemoryException):
        fail(f"the query needs more than {request['megabytes']} MB of memory (max_query_megabytes, "
             "or half of the machine)", OUT_OF_RANGE)
    except duckdb.Error as error:
        fail("the query failed: " + private(" ".join(str(error).split())), UNKNOWN)
