"""Plots as PNG, drawn without a display."""

from pathlib import Path
from statistics import median
from typing import Any

import matplotlib as mpl
from matplotlib.figure import Figure as Canvas

from bench.brokers import OURS
from bench.figures import Result, Rounds, number

_STYLE: dict[Any, Any] = {
    # A background of its own, so that a page in dark mode shows the axes too.
    "figure.facecolor": "white",
    "axes.facecolor": "white",
    "axes.spines.top": False,
    "axes.spines.right": False,
    "axes.axisbelow": True,
    "axes.grid": True,
    "grid.color": "#e4e4e4",
    "font.size": 10.0,
    "axes.titlesize": 11.0,
    "axes.titlelocation": "left",
    "savefig.dpi": 130,
}
_OURS, _THEIRS = "#1f6fb4", "#9aa5b1"


def draw_plots(result: Result, folder: Path) -> list[Path]:
    """Draw all plots of a result; returns the files."""
    files = []
    with mpl.rc_context(_STYLE):
        for index, plot in enumerate(result.plots, 1):
            canvas = Canvas(figsize=(8.0, 4.2), layout="constrained")
            _draw_rounds(plot, canvas)
            files.append(folder / f"{result.bench}-{index}.png")
            canvas.savefig(files[-1])
    return files


def _draw_rounds(plot: Rounds, canvas: Canvas) -> None:
    heights = [len(figure.rounds) for figure in plot.figures]
    panels = canvas.subplots(len(heights), sharex=True, squeeze=False, height_ratios=heights)[:, 0]
    for axes, figure in zip(panels, plot.figures, strict=True):
        for name, values in figure.rounds.items():
            axes.barh(name, median(values), color=_OURS if name == OURS else _THEIRS, height=0.7)
            axes.plot(values, [name] * len(values), "o", ms=4, color="black", mec="white", mew=0.5)
        axes.invert_yaxis()
        axes.grid(visible=False, axis="y")
        axes.set_title(figure.name)
    panels[-1].set_xlabel(f"{plot.figures[0].unit}: each round, and their median")
    panels[-1].xaxis.set_major_formatter(lambda value, _: number(value))
    canvas.suptitle(plot.title)
