"""Prints the table in the file on standard input as typed CSV (csv/typed_csv.h).

usage: python3 -c THIS_TEXT FORMAT TABLE CATALOG

The programs embed this file. It prints each text value between two NUL bytes, and
python_converter.cc quotes and marks it. An error is a line that begins with "parley: ".
"""

from __future__ import annotations

import collections
import datetime
import importlib
import mmap
import re
import sys
from collections.abc import Iterable, Sequence
from typing import Any, NoReturn

INPUT = "/dev/stdin"
MISSING = "NA"
MAX_LEVELS = 1000  # A larger Parquet dictionary holds identifiers or free text.
DAY = 86400

# The origin of each program's dates, and its display formats for them: a pattern, the seconds in
# a unit, and whether it has a time of day. pyreadstat's own lists lack many common formats.
SPSS_DATES = (datetime.datetime(1582, 10, 14), [
    (r"(DATETIME|YMDHMS)[\d.]*", 1.0, True), (r"([AEJS]?DATE|MOYR|QYR|WKYR)[\d.]*", 1.0, False)])
STATA_DATES = (datetime.datetime(1960, 1, 1), [
    (r"%-?tc.*", 0.001, True), (r"%-?t?d.*", DAY, False)])
SAS_DATES = (datetime.datetime(1960, 1, 1), [
    (r"(DATETIME|DATEAMPM|MDYAMPM|(E|B|IS)8601D[TNXZ]|DT(DATE|MONYY|WKDATX)|NLDATM|EURDFDT)[\d.]*",
     1.0, True),
    (r"(DATE|(DDMMYY|MMDDYY|YYMMDD|MMYY|YYMM|YYQ)[BCDNPS]?|MONYY|YYMON|(WEEK|WORD)DAT[EX]|JULIAN"
     r"|(E|B|IS)8601DA|NLDATE|EURDF(DD|DE|MY)|YEAR)[\d.]*", DAY, False)])
SAS_NUMBERS = (r"(BESTD?|COMMAX?|DOLLARX?|EUROX?|NUMX|PERCENTN?|TIME|TIMEAMPM|TOD|HHMM|MMSS"
               r"|(E|B|IS)8601TM|[DEFZ])?[\d.]*")


def fail(message: str) -> NoReturn:
    sys.exit("parley: " + message)


def private(value: object) -> str:
    """Quotes a value as QuoteValue does, so that it stays at the site."""
    return "'" + str(value).replace("'", "''") + "'"


def load(module: str, package: str) -> Any:
    try:
        return importlib.import_module(module)
    except ImportError as error:
        fail(f"it needs the Python package {package} ({error}); run `{sys.executable} -m pip "
             f"install {package}`, or set PARLEY_PYTHON to a Python that has it")


def quoted(value: str) -> str:
    return '"' + value.replace("\0", "\ufffd").replace('"', '""') + '"'


def field(value: Any) -> str:
    if isinstance(value, float):
        return repr(value).removesuffix(".0") if value == value else MISSING
    if value is None:
        return MISSING
    if isinstance(value, str):
        return "\0" + value.replace("\0", "\ufffd") + "\0"
    if isinstance(value, bool):
        return "TRUE" if value else "FALSE"
    if isinstance(value, datetime.time):
        value = datetime.datetime.combine(datetime.date.min, value) - datetime.datetime.min
    return field(value.total_seconds()) if isinstance(value, datetime.timedelta) else str(value)


def plain(value: Any) -> str:
    return "" if value is None else field(value).strip("\0")


def line(*texts: str) -> None:
    print(",".join(map(quoted, texts)))


def declare(name: str, kind: str, label: str = "", levels: Iterable[str] = (),
            warning: str = "") -> None:
    line("#parley-column", name, kind, label, *levels)
    if warning:
        line("#parley-warning", warning)


def print_rows(columns: Iterable[Iterable[str]]) -> None:
    sys.stdout.writelines(",".join(row) + "\n" for row in zip(*columns))


def arrow_kind(arrow_type: Any) -> str:
    kinds = {"number": "u?int|halffloat|float|double|decimal|duration|time32|time64|null",
             "boolean": "bool", "date": "date|timestamp",
             "text": "(large_)?string|extension<arrow.uuid", "category": "dictionary.*string"}
    return next((kind for kind, names in kinds.items() if re.match(names, str(arrow_type))), "")


def arrow_fields(array: Any, kind: str) -> Iterable[str]:
    if kind in ("text", "category"):
        return (field(x if x is None or isinstance(x, str) else plain(x))
                for x in array.to_pylist())
    if kind == "boolean":
        return map(field, array.to_pylist())
    if kind == "number" and hasattr(array.type, "unit"):
        ticks = 1000 ** ["s", "ms", "us", "ns"].index(array.type.unit)
        return (field(x and x / ticks)
                for x in array.view(f"int{array.type.bit_width}").to_pylist())
    # Arrow prints all digits of integers and decimals, and the shortest form of floats.
    return (MISSING if x in (None, "nan") else x for x in array.cast("string").to_pylist())


def convert_parquet() -> None:
    file = load("pyarrow.parquet", "pyarrow").ParquetFile(
        INPUT, coerce_int96_timestamp_unit="us", page_checksum_verification=True)
    schema = file.schema_arrow
    # Parquet itself keeps only the categoricals whose values are strings.
    coded = {each.get("field_name") for each in (schema.pandas_metadata or {}).get("columns", [])
             if each["pandas_type"] == "categorical"}
    kinds: dict[str, str] = {}
    for column in schema:
        name, kind = column.name, arrow_kind(column.type)
        if not kind or re.fullmatch(r"__index_level_\d+__", name):
            line("#parley-note", f"skipping column {name}, which is "
                 + ("a pandas index" if kind else "nested or binary"))
            continue
        if name in kinds:
            fail(f"two columns are named {private(name)}")
        levels = []
        if kind == "category":
            levels = list(dict.fromkeys(level for chunk in file.read([name])[name].chunks
                                        for level in chunk.dictionary.to_pylist()))
        elif name in coded and kind != "boolean":
            kind = "category"
            levels = sorted(file.read([name])[name].unique().drop_null().to_pylist())
        if len(levels) > MAX_LEVELS:
            kind, levels = "text", []
        declare(name, kind, levels=map(plain, levels))
        kinds[name] = kind
    if not kinds:
        fail("it has no columns that are neither nested nor binary")
    line(*kinds)
    rows = 0
    for batch in file.iter_batches(max(1_000_000 // len(kinds), 1), columns=list(kinds)):
        print_rows(arrow_fields(batch[name], kind) for name, kind in kinds.items())
        rows += len(batch)
    if rows < file.metadata.num_rows:
        fail("it has fewer rows than it declares")


def excel_column(name: str, cells: Sequence[Any], error_type: type) -> Iterable[str]:
    types = set(map(type, cells))
    kinds = {"date" if issubclass(each, datetime.date) else "boolean" if each is bool else "number"
             for each in types - {str, type(None), error_type}}
    warning = ("has cells of different types: " + " and ".join(sorted(kinds)) if len(kinds) > 1
               else "has cells with errors such as #DIV/0!, which count as missing"
               if error_type in types else "")
    declare(name, max(kinds, default="text" if str in types else ""), warning=warning)
    # Text that was typed among numbers, such as NA or 12, is read as in a CSV file.
    return (MISSING if isinstance(x, error_type) else
            quoted(x) if kinds and isinstance(x, str) and "," not in x else field(x) for x in cells)


def convert_excel(table: str) -> None:
    calamine = load("python_calamine", "python-calamine")
    if not hasattr(calamine, "CellError"):
        fail(f"it needs python-calamine 0.12 or newer in {sys.executable}")
    book = calamine.CalamineWorkbook.from_filelike(sys.stdin.buffer)
    sheets = [each.name for each in book.sheets_metadata
              if each.typ == calamine.SheetTypeEnum.WorkSheet]
    if not table and len(sheets) > 1:
        sheets = [name for name in sheets if book.get_sheet_by_name(name).height] or sheets[:1]
    if (table not in sheets) if table else len(sheets) != 1:
        fail((f"it has no sheet {private(table)}" if table else "it has several sheets")
             + "; set the table option, as in table:FILE,table=NAME, to one of "
             + ", ".join(map(private, sheets)))
    rows = [[x.strip() or None if isinstance(x, str) else x for x in row]
            for row in book.get_sheet_by_name(table or sheets[0]).to_python(
                skip_empty_area=False, preserve_errors=True)]
    # The header has more texts than a title, and no fewer than a row. An index may have no name.
    texts = [sum(isinstance(x, str) for x in row)
             + (len(row) > 2 and row[0] is None and None not in row[1:]) for row in rows[:50]]
    if not any(texts):
        fail("the sheet has no header with column names in its first 50 rows")
    at = texts.index(max(texts))
    if any(type(x) not in (str, type(None)) and not plain(x).isdigit() for x in rows[at]):
        fail(f"expected a header with column names, but row {at + 1} looks like data")
    line("#parley-note", "guessed header")  # For csv_layout.cc.
    if at:
        line("#parley-note", f"using row {at + 1} as the header and skipping the rows above it")
    filled = (row for row in rows[at:] if any(x is not None for x in row))
    used = [column for column in zip(*filled) if any(x is not None for x in column)]
    columns = [excel_column(plain(name), cells, calamine.CellError) for name, *cells in used]
    line(*(plain(column[0]) for column in used))
    print_rows(columns)


def labelled_column(name: str, label: str, values: list[Any], is_text: bool,
                    labels: dict[Any, str], warning: str) -> Iterable[str]:
    codes = set(values) - {None} if labels else set()
    if labels and codes <= labels.keys():
        uses = collections.Counter(labels.values())
        levels = {code: text if uses[text] == 1 else f"{text} ({plain(code)})"
                  for code, text in sorted(labels.items())}
        if len(uses) < len(labels):
            warning = "has several codes with one label; each stays a category of its own"
        declare(name, "category", label, levels.values(), warning)
        fields = {code: field(text) for code, text in levels.items()}
        return (fields.get(x, MISSING) for x in values)
    if not is_text and (codes & labels.keys() or (len(labels) > 1 and len(codes) <= 20)):
        warning = ("has labels for only some of its values, so it is read as numbers; use factor() "
                   "if they are categories, or the replace option if some mean missing")
    declare(name, "text" if is_text else "number", label, warning=warning)
    return map(field, values)


def date_fields(values: list[Any], origin: datetime.datetime, unit: float,
                has_time: bool) -> Iterable[str]:
    for x in values:
        try:
            time = None if x is None else origin + datetime.timedelta(seconds=round(x * unit, 3))
            yield field(time if has_time or time is None else time.date())
        except OverflowError:  # A mistyped year must not make the other columns unreadable.
            yield "date out of range"


def convert_statistics(form: str, catalog: str) -> None:
    readstat, float32 = load("pyreadstat", "pyreadstat"), load("numpy", "numpy").float32
    if form == "xport":  # ReadStat notices neither of these.
        content = mmap.mmap(0, 0, access=mmap.ACCESS_READ)
        if len(content) % 80:
            fail("it is truncated")
        if content.find(member := b"HEADER RECORD*******MEMB") != content.rfind(member):
            fail("it has several data sets; export each to its own file")
    read = getattr(readstat, "read_" + form)
    options = {"output_format": "dict", "disable_datetime_conversion": True,
               **({"user_missing": True} if form == "sav" else {})}
    try:
        data, meta = read(INPUT, **options)
    except UnicodeDecodeError:
        data, meta = read(INPUT, encoding="WINDOWS-1252", **options)
        line("#parley-note", "the file is not valid UTF-8; reading it as Windows-1252 (Latin-1)")
    if not data:
        fail("it has no columns")
    formats = {}
    if catalog:
        formats = readstat.read_sas7bcat(catalog, output_format="dict")[1].value_labels
        formats = {name.upper().rstrip("."): labels for name, labels in formats.items()}
    dates = {"sav": SPSS_DATES, "por": SPSS_DATES, "dta": STATA_DATES}.get(form, SAS_DATES)
    columns = []
    for name in meta.column_names:
        label = meta.column_names_to_labels.get(name) or ""
        display = (meta.original_variable_types.get(name) or "").upper()
        storage, ranges = meta.readstat_variable_types[name], meta.missing_ranges.get(name)
        is_text = storage == "string"

        def value_of(x: Any) -> Any:
            # A text among numbers is the tag of a missing value.
            if x is None or x != x or x == "" or isinstance(x, str) != is_text or (
                    ranges and any(each["lo"] <= x <= each["hi"] for each in ranges)):
                return None
            return float(str(float32(x))) if storage == "float" and x % 1 else x

        values = list(map(value_of, data.pop(name)))
        date = next((each for each in dates[1] if re.fullmatch(each[0], display, re.I)), None)
        if date and not is_text:
            declare(name, "date", label)
            columns.append(date_fields(values, dates[0], *date[1:]))
            continue
        given = meta.variable_value_labels.get(name, formats.get(display.rstrip("0123456789."), {}))
        labels = {code: text.strip() or plain(code) for code, text in given.items()
                  if value_of(code) is not None}
        warning = ""
        if dates is SAS_DATES and not (is_text or given or re.fullmatch(SAS_NUMBERS, display)):
            warning = (f"has the SAS format {display}, but no catalog beside the file has its "
                       "labels, so it is read as numbers; use factor() if they are categories")
        elif re.match("%-?T[WMQH]", display):
            warning = "is read as the number of weeks, months, quarters or half-years since 1960"
        columns.append(labelled_column(name, label, values, is_text, labels, warning))
    line(*meta.column_names)
    print_rows(columns)


def main(form: str, table: str, catalog: str) -> None:
    try:
        with open(1, "w", 1 << 16, encoding="utf-8", newline="", closefd=False) as sys.stdout:
            if form == "parquet":
                convert_parquet()
            elif form == "excel":
                convert_excel(table)
            else:
                convert_statistics(form, catalog)
    except MemoryError:
        fail("it does not fit in memory")
    except Exception as error:
        fail(f"it is damaged, encrypted or unsupported: {private(error)}")


if __name__ == "__main__":
    main(*sys.argv[1:])
