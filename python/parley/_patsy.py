"""Translates patsy's C() and NumPy's functions, which statsmodels' formulas use, to R's."""

from __future__ import annotations

import ast
import json
import re

_TOKEN = re.compile(r"""(["'`])(?:\\.|[^\\])*?\1|(?<![\w.])C\s*\(|[][(),]""")
_NUMPY = re.compile(r"""(["'`])(?:\\.|[^\\])*?\1|(?<![\w.])(?:np|numpy)\.(\w+)(?=\s*\()""")
_FUNCTIONS = {"ceil": "ceiling", "isnan": "is.na", "maximum": "pmax", "minimum": "pmin",
              **{name: name for name in "abs exp floor log log10 log1p log2 round sqrt".split()}}
_ADVICE = {"power": "I(x^2)", "square": "I(x^2)", "where": "ifelse(test, yes, no)",
           "clip": "pmin(pmax(x, low), high)"}


def from_numpy(expression: str) -> str:
    """Replace functions such as np.log by R's, or raise a ValueError that says what to write."""
    def translate(found: re.Match[str]) -> str:
        if found[2] and found[2] not in _FUNCTIONS:
            advice = _ADVICE.get(found[2], "a number, or a function of R that reads only one row")
            raise ValueError(f"the sites cannot compute {found[0]}(); write {advice}")
        return _FUNCTIONS.get(found[2], found[0])
    return _NUMPY.sub(translate, expression)


def from_patsy(formula: str) -> str:
    """Replace each C(x), with any Treatment(reference) and levels=, by its equivalent in R."""
    start = next((token for token in _TOKEN.finditer(formula) if token[0][0] == "C"), None)
    if start is None:
        return formula
    depth, comma = 0, None
    for token in _TOKEN.finditer(formula, start.start()):
        if token[0] == "," and depth == 1 and comma is None:
            comma = token.start()
        depth += (token[0][-1] in "([") - (token[0] in ")]")
        if depth == 0:
            value = formula[start.end():comma or token.start()].strip()
            options = formula[comma:token.start()] if comma else ""
            return (formula[:start.start()] + _factor(value, options)
                    + from_patsy(formula[token.end():]))
    raise ValueError(f"the formula lacks a closing parenthesis: {formula}")


def _factor(value: str, options: str) -> str:
    """`options` is the text of the further arguments of C(), from their comma on."""
    try:
        levels, reference = _levels_and_reference(options)
    except (SyntaxError, TypeError, ValueError):
        raise ValueError(
            f"cannot read C({value}{options}): C() takes only Treatment(reference) and "
            "levels=[...], with constants") from None
    if levels and all(isinstance(level, bool) for level in levels):
        levels, reference = [], levels[0] if reference is None else reference
    if isinstance(reference, bool):  # A column may spell it True, TRUE or yes.
        value = f"{value} == TRUE" if value.isidentifier() else f"({value}) == TRUE"
    listed = f", levels = c({', '.join(map(_level, levels))})" if levels else ""
    factor = f"factor({value}{listed})"
    return factor if reference is None else f"relevel({factor}, ref = {_level(reference)})"


def _levels_and_reference(options: str) -> tuple[list[object], object]:
    call = ast.parse(f"C(x{options})", mode="eval").body
    assert isinstance(call, ast.Call)
    arguments = {**dict(zip(("data", "contrast", "levels", "other"), call.args)),
                 **{str(keyword.arg): keyword.value for keyword in call.keywords}}
    contrast, levels, reference = arguments.get("contrast"), arguments.get("levels"), None
    if isinstance(contrast, ast.Call):
        given = [*contrast.args, *(keyword.value for keyword in contrast.keywords)]
        reference = ast.literal_eval(given[0]) if given else None
        contrast = contrast.func
    if (set(arguments) - {"data", "contrast", "levels"}
            or contrast is not None and ast.unparse(contrast) != "Treatment"):
        raise ValueError(options)
    return ([] if levels is None else list(ast.literal_eval(levels))), reference


def _level(level: object) -> str:
    text = str(level).upper() if isinstance(level, bool) else str(level)
    return json.dumps(text.removesuffix(".0") if isinstance(level, float) else text,
                      ensure_ascii=False)
