"""ECharts options for time series, in colours that suit both themes; pure."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

COLOURS = ("#0d8c99", "#c9730a", "#8461d6", "#cc4b6c", "#5f8a1f", "#4a7fd0", "#8a8f94", "#8f5b3c")
"""One for each line of the drops chart. The first six are distinguishable with colour blindness."""
LEGEND_ROW_SIZE = 4
"""Names that fit into one line of the legend."""
_GRID = "rgba(128, 150, 155, 0.25)"

Point = tuple[int, float | None]
"""Unix ms and a value; None leaves a gap."""


@dataclass(frozen=True)
class Series:
    """A line."""

    name: str
    points: Sequence[Point]


def lines(series: Sequence[Series], *, unit: str = "", is_count: bool = False) -> dict[str, Any]:
    """Return the options of a line chart."""
    return {
        "color": list(COLOURS),
        "animation": False,
        "textStyle": {"fontFamily": "Roboto, system-ui, sans-serif"},
        "grid": {
            "left": 8,
            "right": 12,
            "top": 34 if len(series) <= LEGEND_ROW_SIZE else 56,
            "bottom": 4,
            "containLabel": True,
        },
        "legend": {
            "top": 0,
            "left": 0,
            "icon": "roundRect",
            "itemWidth": 12,
            "itemHeight": 4,
            "itemGap": 16,
        },
        "tooltip": {"trigger": "axis", "confine": True},
        "xAxis": {
            "type": "time",
            "axisLine": {"lineStyle": {"color": _GRID}},
            "axisTick": {"show": False},
            "axisLabel": {"hideOverlap": True},
            "splitLine": {"show": False},
        },
        "yAxis": {
            "type": "value",
            "min": 0,
            "minInterval": 1 if is_count else 0,
            "name": "",
            "axisLabel": {"formatter": f"{{value}}{f' {unit}' if unit else ''}"},
            "splitNumber": 4,
            "splitLine": {"lineStyle": {"color": _GRID}},
        },
        "series": [_line(line) for line in series],
    }


def _line(series: Series) -> dict[str, Any]:
    return {
        "name": series.name,
        "type": "line",
        "showSymbol": len(series.points) < 3,
        "lineStyle": {"width": 2},
        "data": [list(point) for point in series.points],
    }
