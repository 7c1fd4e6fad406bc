"""Refuses the queries that are unsafe, or that DuckDB and PostgreSQL would answer differently.

The rules read DuckDB's own syntax tree and plan, so they follow a column through any new name.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Any

Node = dict[str, Any]

TABLE_FUNCTIONS = {"generate_series", "range", "unnest"}
# These would let one approved text select other rows each time, or reveal the site's settings.
UNSTABLE = (r"now|.*current_(local)?time.*|transaction_timestamp|current_setting|getenv|txid.*"
            r"|json_(de)?serialize.*|reservoir_quantile")
TEXT_FUNCTIONS = (r"!?~~.*|.*like_escape|regexp_.*|substr(ing)?|left|right|(char_)?length|[lr]?trim"
                  r"|(starts|ends)_with|split_part|replace|upper|lower|[lr]pad")
AS_TEXT = "if it is a code, write CAST(column AS TEXT) where you first select it"
ORDERING = "COMPARE_(GREATER|LESS|(NOT_)?BETWEEN).*"
HINTS = {"name to_char": "use strftime(x, '%Y-%m')", "name to_date": "use strptime(x, '%Y%m%d')",
         "schema ": "leave out the schema, or name it main",
         "//(INTERVAL": "divide extract(epoch FROM x) instead of an interval"}


class QueryError(Exception):
    """A mistake that shows without any row. `position` counts the bytes before it."""

    def __init__(self, message: str, position: int | None = None, of_types: bool = False) -> None:
        super().__init__(message)
        self.position, self.of_types = position, of_types


def nodes(tree: Any) -> Iterator[Node]:
    pending = [tree]
    while pending:
        item = pending.pop()
        if isinstance(item, dict):
            yield item
            item = list(item.values())
        if isinstance(item, list):
            pending.extend(reversed(item))


def serialize(db: Any, what: str, sql: str) -> Node:
    """Returns the syntax tree for "sql", and the unoptimized plan for "plan"."""
    tree: Node = json.loads(
        db.execute(f"SELECT json_serialize_{what}(?, skip_null := true)", [sql]).fetchall()[0][0])
    if not tree["error"]:
        return tree
    # The rest lists overloads, or suggests DuckDB's own tables and extensions.
    message = re.split(r"\n\s*(?:Candidate functions|LINE|Please try|Did you mean \"(?:pg|duckdb|"
                       r"sqlite|pragma)_)", tree["error_message"])[0]
    for words, hint in HINTS.items():
        if words in message:
            message = re.split(r"[.!](\s|$)", message)[0].replace("//", "/") + "; " + hint
    raise QueryError(
        " ".join(message.split()), int(tree["position"]) if "position" in tree else None,
        bool(re.search(r"\btypes?\b|\bcasts?\b", message)) and tree["error_type"] != "catalog")


def column_of(node: Node) -> str:
    return str(node.get("column_names", [""])[-1]).lower()


def string_of(node: Node) -> str | None:
    literal = node.get("literal", {})
    return literal.get("text", "") if literal.get("kind") == "STRING" else None


def operands(node: Node) -> list[Node]:
    return [*(node[key] for key in ("input", "lower", "upper", "left", "right", "child")
              if key in node),
            *node.get("children", []), *(each["expression"] for each in node.get("arguments", []))]


class Query:
    """One SELECT statement whose syntax has passed the rules."""

    def __init__(self, db: Any, sql: str) -> None:
        self.db, self.sql = db, sql
        try:
            statements = serialize(db, "sql", sql)["statements"]
        except QueryError as error:
            if "Only SELECT" not in str(error):
                raise
            statements = []
        self.nodes = list(nodes(statements))
        if len(statements) != 1 or any(
                re.fullmatch("VALUE_PARAMETER|SHOW_REF|(INSERT|UPDATE|DELETE|MERGE|COPY).*NODE",
                             str(node.get("type"))) for node in self.nodes):
            raise QueryError("the SQL must be one SELECT over the data sets, without parameters")
        self.expressions = [node for node in self.nodes if "class" in node]
        self.joined = {name.lower() for x in self.nodes for name in x.get("using_columns", [])}
        self.names = {name.lower() for x in self.nodes
                      for name in x.get("column_names", [])} | self.joined
        for node in self.nodes:
            if problem := self.syntax_problem(node):
                raise QueryError(problem, node.get("query_location"))

    def text_at(self, node: Node) -> str:
        start = node.get("query_location", 2**62)
        return self.sql.encode()[start:][:node.get("query_location_length") or 2].decode(
            errors="ignore").lower()

    def syntax_problem(self, node: Node) -> str:
        name = node.get("function_name", "").lower()
        strings = [string_of(each) or "" for each in operands(node)] if name else []
        if node.get("type") == "TABLE_FUNCTION" and (
                node["function"].get("function_name", "").lower() not in TABLE_FUNCTIONS):
            return "a query can read only the data sets"
        if name in ("generate_series", "range") and not any(
                x.get("function") is node or (x.get("function_name", "").lower() == "unnest"
                                              and operands(x)[0] is node) for x in self.nodes):
            return f"{name} makes a list and not rows here; put it into FROM, or inside unnest()"
        if re.fullmatch("(string|array)_agg|list(agg)?|group_concat", name) and node.get(
                "distinct") and not node.get("order_bys", {}).get("orders"):
            return f"DuckDB does not sort distinct values; write {name}(DISTINCT x ... ORDER BY x)"
        if "sample" in node or re.fullmatch(UNSTABLE, name):
            return self.unstable(name or "a sample")
        if node.get("type_name", "").upper() == "DECIMAL" and not node.get("children"):
            return ("NUMERIC has only three decimals in DuckDB; write DOUBLE PRECISION, or give "
                    "the digits as in NUMERIC(20, 6)")
        if node.get("type_name", "").upper() == "FLOAT" and self.text_at(node) == "float":
            return "FLOAT has only seven digits in DuckDB; write DOUBLE PRECISION"
        if node.get("type_name", "").upper() == "VARCHAR" and re.search(
                r"\(\s*[1-4]?\d\s*\)|^char(acter)?$", self.text_at(node)):
            return "a cast does not shorten a text in DuckDB; write TEXT, or left(x, 3)"
        inner = {each.get("function_name") for each in operands(node)} if "class" in node else ()
        if re.fullmatch("corr|regr_(slope|intercept|r2)", name) and not any(
                x.get("function_name", "").lower() == "nullif" and operands(x)[0] is node
                for x in self.expressions):
            return (f"an undefined {name} is NaN in DuckDB, which exceeds every number; write "
                    f"nullif({name}(y, x), 'NaN')")
        if "row" in inner and re.match(f"{ORDERING}|OPERATOR_IS", node["type"]):
            return "rows with NULL compare differently in DuckDB; compare each column"
        if name.startswith("substr") and len(strings) > 1 and (
                strings[1] or self.text_at(operands(node)[1]).startswith("-")):
            return "substring needs a position from 1; use right() or regexp_extract()"
        if name == "regexp_matches" and re.search(r"\bregexp_matches\b", self.sql, re.I):
            return "regexp_matches is a condition in DuckDB; use ~ or regexp_extract()"
        if name == "date_part" and strings and re.fullmatch("(milli)?seconds?", strings[0], re.I):
            return "seconds lose their fraction in DuckDB; extract epoch or microseconds"
        if name == "regexp_full_match" and re.search(r"similar\s+to", self.sql, re.I):
            return "SIMILAR TO has other wildcards in DuckDB; use LIKE or ~"
        if re.fullmatch(r"!?~~\*?", name) and "\\" in strings[-1]:
            return "LIKE has no escape character in DuckDB; add ESCAPE '\\'"
        return ""

    @staticmethod
    def unstable(what: str) -> str:
        return (f"{what} is not allowed, because the result must depend only on the tables and on "
                "current_date")

    def reads_all_columns(self) -> bool:
        """Returns whether it may read a column without naming it."""
        tables = [node for node in self.nodes if node.get("type") == "BASE_TABLE"]
        whole_rows = {(node.get("alias") or node["table_name"]).lower() for node in tables}
        return any(node.get("column_name_alias") for node in tables) or any(
            node.get("class") in ("STAR", "POSITIONAL_REFERENCE") or node.get("type") == "PIVOT"
            or node.get("ref_type") == "NATURAL" or column_of(node) in whole_rows
            for node in self.nodes)

    def aliases(self, column: str) -> set[str]:
        """Returns the column's name, and those that it gets without being changed."""
        names = {column.lower()}
        while more := {node["alias"].lower() for node in self.expressions
                       if node.get("alias") and column_of(node) in names} - names:
            names |= more
        return names

    def uses(self, column: str) -> list[Node]:
        """Returns the expressions that have the column as an operand."""
        names = self.aliases(column)
        return [node for node in self.expressions
                if any(column_of(each) in names for each in operands(node))]

    def compared_strings(self, column: str) -> set[str]:
        return {text for node in self.uses(column) for each in operands(node)
                if re.search("_(NOT_?)?(EQUAL|IN|DISTINCT_FROM)$", node["type"])
                and (text := string_of(each)) is not None}

    def takes_as_text(self, column: str) -> bool:
        """Returns whether it passes the column to a function that needs a text."""
        return any(re.fullmatch(TEXT_FUNCTIONS, node.get("function_name", ""), re.I)
                   and column_of(operands(node)[0]) in self.aliases(column)
                   for node in self.uses(column))

    def orders(self, column: str) -> bool:
        """Returns whether the order of the column's values matters."""
        return any(re.fullmatch(f"{ORDERING}|min|max|least|greatest|median|quantile.*",
                                node.get("function_name") or node["type"], re.I)
                   for node in self.uses(column)) or any(
            column_of(order["expression"]) in self.aliases(column)
            for node in self.nodes for order in node.get("orders", []))

    def only_casts(self, column: str, to: str = "") -> bool:
        """Returns whether each mention of the column, or of its new name, is in such a cast."""
        casts = [node for node in self.uses(column) if node["class"] == "CAST"
                 and re.match(to, node["type_expr"].get("type_name", ""), re.I)]
        mentions = sum(column_of(node) == column.lower() for node in self.expressions)
        return bool(casts) and (len(casts) >= mentions or any(
            node.get("alias", "").lower() == column.lower() for node in casts))

    def with_exact_means(self) -> str:
        """Returns the SQL. If it computes with a mean and then compares, the means become decimals.

        DuckDB's mean is a double, in which 1.2 - 0.9 is less than 0.3.
        """
        plan = list(nodes(serialize(self.db, "plan", self.sql)))

        def calls(pattern: str) -> list[Node]:
            return [node for node in plan if node.get("return_type", {}).get("id") == "DOUBLE"
                    and re.fullmatch(pattern, node.get("qname", {}).get("path", [""])[-1])]

        inputs = {node["arguments"][0]["id"] for node in calls("avg|mean")}
        compares = any(re.match("COMPARE_", x["type"]) or x.get("function_name") in
                       ("floor", "ceil", "ceiling", "trunc", "sign") for x in self.expressions)
        if not compares or not calls("[-+*]") or not inputs or inputs & {"DOUBLE", "FLOAT"}:
            return self.sql
        sql = self.sql.encode()
        for end in sorted((x["query_location"] + x["query_location_length"]
                           for x in self.expressions
                           if x.get("function_name", "").lower() in ("avg", "mean")), reverse=True):
            sql = sql[:end] + b"::DECIMAL(30, 12)" + sql[end:]
        return sql.decode()

    def check_plan(self, volatile: set[str]) -> None:
        """Requires the tables, which may be empty."""
        plan = list(nodes(serialize(self.db, "plan", self.sql)))
        casts = {node.get("query_location") for node in self.expressions if node["class"] == "CAST"}
        bounds = {each.get("query_location") for node in self.expressions for each in operands(node)
                  if re.match(ORDERING, node["type"])}
        for node in plan:
            name, at = node.get("qname", {}).get("path", [""])[-1], node.get("query_location")
            if node.get("type") == "LOGICAL_GET" and name not in {"seq_scan", *TABLE_FUNCTIONS}:
                raise QueryError("a query can read only the data sets")
            if name in volatile or re.fullmatch(UNSTABLE, name):
                raise QueryError(self.unstable(name), at)
            if node.get("type") == "OPERATOR_CAST" and (
                    problem := cast_problem(self.db, node, at in casts, at in bounds)):
                raise QueryError(problem, at, True)
        # With this setting, the plan shows where PostgreSQL would drop a remainder.
        self.db.execute("SET integer_division = true")
        try:
            truncating = integer_divisions(nodes(serialize(self.db, "plan", self.sql)))
        finally:
            self.db.execute("SET integer_division = false")
        for at in truncating - integer_divisions(plan):
            if any(node.get("function_name") == "/" for node in self.expressions):
                raise QueryError(
                    "both sides of / are integers, for which PostgreSQL drops the remainder and "
                    "DuckDB does not; write a * 1.0 / b to keep it, or floor(a * 1.0 / b)", at,
                    True)


def integer_divisions(plan: Iterable[Node]) -> Counter[int]:
    return Counter(min(each.get("query_location", 2**62) for each in nodes(node)) for node in plan
                   if "//" in node.get("qname", {}).get("path", [])
                   and "INT" in node["return_type"]["id"].replace("INTERVAL", ""))


def is_whole(node: Node) -> bool:
    """Returns whether a number in a plan certainly has no fraction."""
    name, children = node.get("qname", {}).get("path", [""])[-1], node.get("children", [])
    kind = node.get("return_type") or node.get("value", {}).get("type", {})
    return ("INT" in kind.get("id", "")
            or (name in ("round", "floor", "ceil", "ceiling", "trunc") and len(children) == 1)
            or (name in ("+", "-", "*", "abs", "__cast") and all(map(is_whole, children))))


def cast_problem(db: Any, cast: Node, is_written: bool, is_bound: bool) -> str:
    child = cast["children"][0]
    constant = child.get("value", {})
    source = constant.get("type") or child["return_type"]
    target, text = cast["return_type"]["id"], str(constant.get("value", ""))
    if target == "VARCHAR" and (source["id"] in ("DOUBLE", "FLOAT")
                                or source.get("type_info", {}).get("scale", 0) >= 6):
        return ("DuckDB spells this number differently, as in 1950.0; first cast it to INTEGER or "
                "NUMERIC(20, 2), or " + AS_TEXT)
    if source["id"] == "DOUBLE" and re.search("INT(EGER)?$", target) and not is_whole(child):
        return "a cast rounds halves differently in DuckDB; apply round() or floor() inside it"
    if source["id"] != "VARCHAR" or text.lower() == "nan" or constant.get("is_null"):
        return ""
    if constant and re.match("DATE|TIMESTAMP", target):
        if not re.match(r"\d{4}", text) or db.execute(
                "SELECT TRY_CAST(? AS TIMESTAMP) IS NULL", [text]).fetchall()[0][0]:
            return "write a date as 2020-01-31"
        if "ZONE" not in target and re.search("[-+Z]", text[11:]):
            return "the time's zone would be dropped; write the site's local time"
    if is_written:
        return ""
    is_number = re.search("INT$|INTEGER|DECIMAL|DOUBLE|FLOAT", target)
    if is_number and not constant:
        return ("a text is compared with a number; write codes and labels in quotes, or convert "
                "one side with CAST")
    if is_number and (is_bound or not re.fullmatch(r"0|-?[1-9]\d*", text)):
        return "a number is compared with a text; remove the quotes, or " + AS_TEXT
    if target == "DATE" and re.search("[1-9]", text[10:19]):
        return "a date is compared with a time of day, which would be dropped; write TIMESTAMP"
    return ""
