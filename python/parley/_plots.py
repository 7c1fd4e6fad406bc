"""Draws the results of analyses with matplotlib. Each panel takes the axes and a result's JSON."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Mapping
from typing import Any, Callable, Optional

import numpy as np
import numpy.typing as npt

# A panel with many labels returns the height that it needs, in inches.
Panel = Callable[[Any, Any], Optional[float]]

_GUIDE = {"color": "grey", "linestyle": "--", "linewidth": 1}
_LINE = 13  # The height of a line of text, in points.


def draw(panels: Mapping[str, Panel], which: str | None, result: Any, ax: Any) -> Any:
    """Draw one panel or all of them, on `ax` or on a new figure. Returns the figure."""
    if not panels:
        raise ValueError("this result has nothing to plot")
    if (which is not None or ax is not None and len(panels) > 1) and which not in panels:
        raise ValueError(f"choose one of this result's plots: {', '.join(panels)}")
    chosen = [panel for name, panel in panels.items() if which in (None, name)]
    try:
        import matplotlib.pyplot as plt
    except ImportError:
        raise ImportError("plot() needs matplotlib: pip install matplotlib") from None
    axes = [ax] if ax is not None else plt.subplots(
        1, len(chosen), figsize=(4.5 * len(chosen), 4.2), squeeze=False,
        constrained_layout=True)[1][0]
    # The panels share their margins, so what one needs is lost to the others.
    heights = [panel(one, result) or 0 for panel, one in zip(chosen, axes)]
    figure = axes[0].figure
    if any(heights) and ax is None:
        figure.set_size_inches(6.5 * len(chosen), 4.2 + sum(max(0, h - 4.2) for h in heights))
    elif any(heights) and not figure.get_constrained_layout():
        figure.figure.tight_layout()
    return figure


def _numbers(records: Iterable[Mapping[str, Any]], *keys: str) -> npt.NDArray[np.float64]:
    """Return a row for each key, with NaN for an unknown number."""
    return np.array([[record.get(key) for record in records] for key in keys], float)


def _text(name: str, width: int = 32) -> str:
    # matplotlib would take a dollar sign for the start of a formula.
    return textwrap.fill(name, width).replace("$", r"\$")


def _label_lines(ax: Any, labels: list[str]) -> tuple[Any, float]:
    """Return the lines' positions, and the height that the panel needs."""
    labels = [_text(label) for label in labels]
    heights = np.array([label.count("\n") + 1.3 for label in labels])
    positions = heights.cumsum() - heights / 2
    ax.set_yticks(positions, labels)
    ax.set_ylim(max(1, heights.sum()), 0)
    return positions, 1.3 + heights.sum() * _LINE / 72


def terms(ax: Any, fit: Any) -> float:
    shown = [term for term in fit["terms"] if not term["intercept"]] or fit["terms"]
    ratio = fit["ratio_name"]
    estimate, low, high = _numbers(shown, *(("ratio", "ratio_low", "ratio_high") if ratio
                                            else ("coefficient", "low", "high")))
    failed = [bool(term.get("failure")) for term in shown]
    estimate[failed] = np.nan
    lines, height = _label_lines(ax, [term["name"] + " (no estimate)" * lacks
                                      for term, lacks in zip(shown, failed)])
    ax.plot([low, high], [lines, lines], "C0")
    ax.plot(estimate, lines, "C0s")
    ax.axvline(1 if ratio else 0, **_GUIDE)
    ax.set(xscale="log" if ratio else "linear",
           xlabel=f"{ratio or 'coefficient'} ({100 * fit['level']:g} % interval)")
    if ratio:
        from matplotlib import ticker

        low, high = ax.get_xlim()
        ax.minorticks_off()
        ax.xaxis.set_major_locator(ticker.MaxNLocator(6, steps=[1, 2, 5]) if high < 10 * low else
                                   ticker.LogLocator(subs=(1, 2, 5) if high < 1000 * low else (1,)))
        ax.xaxis.set_major_formatter("{x:g}")
    return height


def importance(ax: Any, gains: Mapping[str, float]) -> float:
    top = sorted(gains, key=lambda name: -gains[name])[:20]
    lines, height = _label_lines(ax, top)
    ax.barh(lines, [gains[name] for name in top])
    ax.set(xlabel="gain")
    return height


def roc(ax: Any, curves: Any) -> None:
    specificity, sensitivity = _numbers(curves["roc"], "specificity", "sensitivity")
    ax.plot([0, 1], [0, 1], **_GUIDE)
    ax.plot(1 - specificity, sensitivity, marker="o" if len(sensitivity) <= 12 else "")
    ax.set(xlabel="1 − specificity", ylabel="sensitivity")


def calibration(ax: Any, curves: Any) -> None:
    groups = _numbers(curves["calibration"], "predicted", "observed", "observed_low",
                      "observed_high")
    smooth = _numbers(curves.get("smooth_calibration", []), "predicted", "observed")
    limits = np.nanquantile(np.append(groups, [0] if "roc" in curves else []), [0, 1])
    ax.plot(limits, limits, **_GUIDE)
    ax.set(xlim=ax.get_xlim(), ylim=ax.get_ylim())  # The curve may reach far beyond the groups.
    ax.plot(*smooth)
    ax.vlines(groups[0], groups[2], groups[3], color="black", linewidth=1)
    ax.plot(groups[0], groups[1], "ko")
    at_risk = "".join(f"\n{one['estimate']:.0f} at risk at time {curves['horizon']:g}"
                      for one in curves["measures"]
                      if one["name"] == "at_risk" and one["estimate"] is not None)
    ax.set(xlabel="predicted" + at_risk, ylabel="observed")
    ax.locator_params(nbins=5)


def decision(ax: Any, curves: Any) -> None:
    threshold, model, everyone = _numbers(curves["decision"], "threshold", "net_benefit",
                                          "treat_all")
    ax.plot(threshold, model, label="model")
    ax.plot(threshold, everyone, label="treat all", **_GUIDE)
    ax.axhline(0, label="treat none", color="grey", linewidth=1)
    best = np.fmax(model, everyone)
    if (best > 0).any():
        # The axis ends soon after the benefit does, but includes the chosen thresholds near there.
        last = threshold[best >= np.nanmax(best) / 20].max()
        chosen = _numbers(curves["thresholds"], "threshold")
        ax.set(xlim=(0, min(1, chosen[chosen <= 4 * last].max(initial=1.5 * last))),
               ylim=np.nanmax(best) * np.array([-0.1, 1.05]))
    else:
        ax.set(ylim=(-0.001, 0.01))
    ax.locator_params(nbins=5)
    ax.set(xlabel="threshold", ylabel="net benefit")
    ax.legend(frameon=False)


def survival(ax: Any, description: Any) -> float:
    result = description["survival"]
    lines, labels, lowest = [], [], 1.0
    for curve in result["curves"]:
        points = curve.get("points") or []
        time, estimate, low, high = _numbers(points, "time", "survival", "low", "high")
        lines += ax.step(time, estimate, where="post")
        name = (result["by"] and result["by"] + ": ") + curve["group"]
        labels.append(_text(name + ("" if points else " (withheld)"), 56))
        lowest = np.fmin(estimate, low)[time <= result["until"]].min(initial=lowest)
        ax.fill_between(time, low, high, step="post", alpha=0.2, linewidth=0,
                        color=lines[-1].get_color())
    span = 1.05 * (1 - lowest) if 0.8 < lowest < 1 else 1
    ax.set(xlim=(0, result["until"]), ylim=(1 - span, 1 + span / 50),
           xlabel=_text(result["time"], 56),
           ylabel="weighted survival" if "weights" in result else "survival")
    ax.ticklabel_format(axis="y", useOffset=False)
    # The table names the curves too, so a legend that would hide them is left out.
    if 1 < len(lines) <= 6 and max(map(len, labels)) <= 32:
        ax.legend(lines, labels, frameon=False)
    return 3.6 + _at_risk(ax, result, labels, [line.get_color() for line in lines])


def _at_risk(ax: Any, result: Any, labels: list[str], colors: list[Any]) -> float:
    """Write each curve's label and numbers at risk under the axis. Returns the inches used."""
    def write(text: str, time: float, **style: Any) -> int:
        ax.annotate(text, (time, 0), (0, -line * _LINE), xycoords=ax.get_xaxis_transform(),
                    textcoords="offset points", va="top", fontsize=9, **style)
        return text.count("\n") + 1

    times = [0]
    for step in result["curves"][0]["steps"]:
        if result["until"] / 11 <= step["time"] - times[-1] and step["time"] <= result["until"]:
            times.append(step["time"])
    ax.set_xticks(times)
    line: int = 3 + ax.get_xlabel().count("\n")
    line += write("At risk", 0)
    for curve, label, color in zip(result["curves"], labels, colors):
        line += write(label, 0, color=color)
        steps = {step["time"]: step for step in curve["steps"]}
        for time in times:
            step = steps.get(time, {**curve, "at_risk_at_time": curve["rows"]})
            count, mark = step["at_risk_at_time"], "" if step.get("exact", True) else "≥"
            write("-" if count is None else f"{mark}{count}", time, color=color, ha="center")
        line += 1
    return line * _LINE / 72


def balance(ax: Any, description: Any) -> float:
    records = description["weighted"]["balance"]
    lines, height = _label_lines(ax, [
        one["name"] + ("" if one["level"] is None else f": {one['level']}") for one in records])
    before, after, within = np.abs(_numbers(records, "before", "after", "within"))
    ax.plot(before, lines, "ko", fillstyle="none", label="before weighting")
    ax.plot(after, lines, "o", label="after")
    if not np.isnan(within).all():
        ax.plot(within, lines, "x", label="after, within sites")
    ax.axvline(0.1, **_GUIDE)
    ax.set(xlabel="absolute standardized difference")
    ax.legend(loc="lower right", bbox_to_anchor=(1, 1), ncol=2, frameon=False)
    return height
