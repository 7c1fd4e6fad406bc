"""Prints a Parquet, Excel, SPSS, Stata or SAS table as typed CSV; see table_script.py."""

from __future__ import annotations

import collections
import datetime
import mmap
import os
import re
import sys
import zipfile
from collections.abc import Iterable, Sequence
from typing import Any
from xml.etree import ElementTree

from table_script import declare, fail, limit_memory, line, load, private, quoted

MISSING = "NA"
MAX_LEVELS = 1000  # A larger Parquet dictionary holds identifiers or free text.
DAY = 86400
# Among numbers, a code with such a label is no measurement, even if the file does not declare it.
NO_ANSWER = (r"(refus(ed|al)( to answer)?|missing( data| value)?|unknown|do(n.?t| not) know"
             r"|no (answer|response)|not (applicable|asked|stated))")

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
    if (getattr(array.type, "tz", None) or " ")[0] in "+-":  # Older versions cannot print these.
        zone, ticks = array.type.tz, 1000 ** ["s", "ms", "us", "ns"].index(array.type.unit)
        start = datetime.datetime.fromtimestamp(0, datetime.datetime.strptime(zone, "%z").tzinfo)
        return (MISSING if x is None else str(start + datetime.timedelta(0, 0, x * 10**6 // ticks))
                for x in array.view("int64").to_pylist())
    # Arrow prints all digits of integers and decimals, and the shortest form of floats.
    return (MISSING if x in (None, "nan") else x for x in array.cast("string").to_pylist())


def open_parquet(path: str) -> Any:
    """Returns a file or a folder as Arrow's Dataset, with the columns of all its parts."""
    arrow, datasets = load("pyarrow", "pyarrow"), load("pyarrow.dataset", "pyarrow")
    if any(os.path.isdir(f"{path}/{log}") for log in ("_delta_log", ".hoodie", "metadata")):
        fail("it is a Delta, Hudi or Iceberg table, whose parts also have deleted rows; export it")
    if os.path.isdir(path + "/_temporary"):
        fail("it has a folder _temporary, so the job that writes it has not finished")
    form = datasets.ParquetFileFormat(coerce_int96_timestamp_unit="us",
                                      page_checksum_verification=True)
    if not os.path.isdir(path):
        return datasets.dataset(path, format=form)
    found = datasets.dataset(path, format=form, partitioning="hive")
    parts = [part.physical_schema for part in found.get_fragments()]
    if len({frozenset(part.names) for part in parts}) > 1:
        line("#parley-note", "warning: the folder's parts have different columns, which count as "
             "missing where they are absent")
    if len({os.path.splitext(file)[1] for file in found.files}) > 1:
        line("#parley-note", "warning: the folder's files have different extensions, and all are "
             "read; remove any backup copies")
    # Arrow would read the folder code=007 as the number 7.
    keys = arrow.schema(
        key.with_type(arrow.string()) if re.search(f"/{re.escape(key.name)}=0\\d", str(found.files))
        else key for key in found.schema if key.name not in parts[0].names)
    return datasets.dataset(
        path, arrow.unify_schemas([*parts, keys], promote_options="permissive"), form,
        partitioning=datasets.partitioning(keys, flavor="hive"))


def convert_parquet(path: str) -> None:
    table = open_parquet(path)
    schema = table.schema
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
            levels = list(dict.fromkeys(level for chunk in table.to_table([name])[name].chunks
                                        for level in chunk.dictionary.to_pylist()))
        elif name in coded and kind != "boolean":
            kind = "category"
            levels = sorted(table.to_table([name])[name].unique().drop_null().to_pylist())
        if len(levels) > MAX_LEVELS:
            kind, levels = "text", []
        declare(name, kind, levels=map(plain, levels))
        kinds[name] = kind
    if not kinds:
        fail("it has no columns that are neither nested nor binary")
    line(*kinds)
    rows = 0
    for batch in table.to_batches(list(kinds), batch_size=max(1_000_000 // len(kinds), 1),
                                  batch_readahead=1, fragment_readahead=1, use_threads=False):
        print_rows(arrow_fields(batch[name], kind) for name, kind in kinds.items())
        rows += len(batch)
    if rows < sum(part.metadata.num_rows for part in table.get_fragments()):
        fail("it has fewer rows than it declares")


def excel_column(name: str, cells: Sequence[Any], error_type: type) -> Iterable[str]:
    texts = [x for x in cells if isinstance(x, str)]
    # In 1,234, the comma may also separate thousands.
    decimals = sum(bool(re.search(r",(\d\d?|\d{4,})$", x)) for x in texts)
    # A few entries such as 1,3 are more likely lists of answers.
    if 2 * decimals > len(texts) and all(re.fullmatch(r"-?\d+(,\d+)?", x) for x in texts):
        cells = [float(x.replace(",", ".")) if isinstance(x, str) else x for x in cells]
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


def find_header(rows: dict[int, dict[int, Any]]) -> int:
    """Returns the number of the first row that names most of the columns that are in use."""
    first = list(rows.items())[:100]
    uses = collections.Counter(place for _, row in first for place in row)
    usual = {place for place, count in uses.items() if 2 * count >= len(first)}

    def texts(row: dict[int, Any]) -> int:
        return sum(isinstance(x, str) for x in row.values())

    for (number, row), (following, below) in zip(first[:50], first[1:] + [(0, {})]):
        if 3 * len(usual & row.keys()) < 2 * len(usual) or not texts(row):
            continue
        # A title, or the names of groups of columns, may stand above a fuller row of names.
        has_rival = len(below) == texts(below) > 1 and (
            len(row) == 1 or 2 * sum(texts(x) == len(x) for _, x in first) < len(first))
        if has_rival and (len(row) < len(below) or following > number + 1):
            continue
        if has_rival:
            line("#parley-note", f"warning: row {following} is read as data, but has only text; "
                 f"delete it if it has units, or set the option header={following}")
        if any(not isinstance(x, str) and not plain(x).isdigit() for x in row.values()):
            if any(texts(x) == len(x) >= len(row) for n, x in first[:50] if n > number):
                continue
            fail(f"expected a header with column names, but row {number} looks like data; name "
                 "its row as in table:FILE,header=3")
        if texts(row) < len(row) or not usual - {min(usual, default=0)} <= row.keys():
            line("#parley-note", f"warning: row {number} is used as the header, but has numbers "
                 f"or gaps; confirm it with the option header={number}")
        return number
    fail("the sheet has no header with column names in its first 50 rows; name its row as in "
         "table:FILE,header=3")


def declared_totals(path: str, sheet: str) -> Iterable[int]:
    """Yields the Total Row of each Excel table on the sheet. Calamine does not report it."""
    if not zipfile.is_zipfile(path):
        return
    with zipfile.ZipFile(path) as book:
        def read(part: str) -> ElementTree.Element:
            is_usable = part in book.namelist() and book.getinfo(part).file_size < 1e7
            return ElementTree.fromstring(book.read(part) if is_usable else "<none/>")

        def links(part: str) -> dict[str, str]:
            folder, name = os.path.split(part)
            return {link.get("Id", ""):
                    os.path.normpath(os.path.join(folder, link.get("Target", ""))).lstrip("/")
                    for link in read(f"{folder}/_rels/{name}.rels")}

        ids = [value for each in read("xl/workbook.xml").findall(".//{*}sheet")
               for key, value in each.items() if each.get("name") == sheet and key.endswith("}id")]
        for part in links(links("xl/workbook.xml")[ids[0]]).values() if ids else ():
            if "/tables/" in part and (table := read(part)).get("totalsRowCount") == "1":
                yield int(re.findall(r"\d+", table.get("ref", ""))[-1])


def convert_excel(path: str, table: str, header: int) -> None:
    calamine = load("python_calamine", "python-calamine")
    # Calamine takes 32 bytes for each cell up to the farthest one, even if that is a stray.
    limit_memory(500_000_000 + 100 * os.path.getsize(path))
    book = calamine.CalamineWorkbook.from_filelike(open(path, "rb"))
    sheets = [each.name for each in book.sheets_metadata
              if each.typ == calamine.SheetTypeEnum.WorkSheet]
    if not table and len(sheets) > 1:
        sheets = [name for name in sheets if book.get_sheet_by_name(name).height] or sheets[:1]
    if (table not in sheets) if table else len(sheets) != 1:
        fail((f"it has no sheet {private(table)}" if table else "it has several sheets")
             + "; set the table option, as in table:FILE,table=NAME, to one of "
             + ", ".join(map(private, sheets)))
    sheet = book.get_sheet_by_name(table or sheets[0])
    limit_memory(None)
    rows = {}
    lines = sheet.iter_rows(preserve_errors=True) if sheet.height else []
    for number, cells in enumerate(lines, 1):
        stripped = (x.strip() if isinstance(x, str) else x for x in cells)
        if cells.count("") < len(cells) and (
                row := {place: x for place, x in enumerate(stripped) if x != ""}):
            rows[number] = row
    if header and header not in rows:
        fail(f"the header cannot be row {header}, which is empty")
    at = header or find_header(rows)
    if not header:
        line("#parley-note", "guessed header")  # For csv_layout.cc.
    if at > 1:
        line("#parley-note", f"using row {at} as the header and skipping the rows above it")
    for number in declared_totals(path, table or sheets[0]):
        if number > at and number in rows:
            del rows[number]
            line("#parley-note", "warning: left out 1 row of totals")
    filled = [row for number, row in rows.items() if number >= at and row.keys() & rows[at]]
    used = [[row.get(place) for row in filled] for place in sorted(set().union(*filled))]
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
    # A longer label, such as "Unknown primary", may describe a value among the others.
    highest = max(codes - labels.keys(), default=0)
    absent = {code for code in codes & labels.keys() if not is_text and (
        re.fullmatch(rf"{NO_ANSWER}(\W+{NO_ANSWER})*\W*", labels[code], re.I)
        or (re.match(NO_ANSWER, labels[code], re.I) and not 0 <= code <= highest + 1))}
    if absent:
        declare(name, "number", label,
                warning="has codes with labels such as Refused, which count as missing")
        return (field(None if x in absent else x) for x in values)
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


def convert_statistics(path: str, form: str, catalog: str, encoding: str) -> None:
    readstat = load("pyreadstat", "pyreadstat")
    float32 = load("numpy", "pyreadstat").float32
    if form == "xport":  # ReadStat notices neither of these.
        content = mmap.mmap(os.open(path, os.O_RDONLY), 0, access=mmap.ACCESS_READ)
        if len(content) % 80:
            fail("it is truncated")
        if content.find(member := b"HEADER RECORD*******MEMB") != content.rfind(member):
            fail("it has several data sets; export each to its own file")
    read = getattr(readstat, "read_" + form)
    options = {"output_format": "dict", "disable_datetime_conversion": True,
               **({"user_missing": True} if form == "sav" else {})}
    try:
        data, meta = read(path, **options, **({"encoding": encoding} if encoding else {}))
    except UnicodeDecodeError:
        fail("its text is not valid; name its encoding, as in table:FILE,encoding=windows-1252")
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


def main(path: str, form: str, table: str, header: str, catalog: str, encoding: str) -> None:
    try:
        if form == "parquet":
            convert_parquet(path)
        elif form == "excel":
            convert_excel(path, table, int(header))
        else:
            convert_statistics(path, form, catalog, encoding)
    except MemoryError:
        fail("it does not fit in memory")
    except Exception as error:
        fail(f"it is damaged, encrypted or unsupported: {private(error).replace(path, '.')}")
