"""Page widgets: headings, notices, description lists and key figures."""

from collections.abc import Callable, Iterable, Mapping

from nicegui import ui

from admin.console.charts import lines
from admin.console.listing import Cell
from admin.console.view import HOME


def page_head(title: str, about: str = "") -> ui.element:
    """Add a page's heading and description, and return the container for its buttons."""
    with ui.element("div").classes("head"):
        with ui.element("div"):
            heading(1, title)
            if about:
                with ui.element("p"):
                    ui.html(about, tag="span", sanitize=True)
        return ui.element("div").classes("buttons")


def heading(level: int, text: str) -> ui.element:
    """A heading."""
    with ui.element(f"h{level}") as element:
        ui.label(text).style("display: inline")
    return element


def notice(text: str, tone: str = "") -> None:
    """A highlighted message; `tone` is bad, warn, good or empty."""
    with ui.element("div").classes(f"notice {f'notice-{tone}' if tone else ''}").props("role=status"):
        ui.label(text)


def facts(items: Iterable[tuple[str, Cell | str]]) -> None:
    """A list of names and values, omitting empty values."""
    with ui.element("dl").classes("facts"):
        for name, value in items:
            cell = value if isinstance(value, Cell) else Cell(value)
            if not cell.text:
                continue
            with ui.element("div"):
                with ui.element("dt"):
                    ui.label(name)
                with ui.element("dd"):
                    shown(cell)


def shown(cell: Cell) -> None:
    """A cell outside a table."""
    if cell.href:
        link(cell.text, cell.href)
    else:
        label = ui.label(cell.text).style("display: inline")
        if cell.tone:
            label.classes(f"chip chip-{cell.tone}")
        if cell.mono:
            label.classes("code")
    if cell.note:
        with ui.element("small"):
            ui.label(cell.note)


def link(text: str, place: str) -> None:
    """A link to a console page."""
    with ui.element("a") as anchor:
        ui.label(text).style("display: inline")
    anchor.props["href"] = HOME + place


class Figures:
    """A row of key figures that update in place."""

    def __init__(self, names: Mapping[str, str]) -> None:
        """`names` maps keys to labels."""
        self._shown: dict[str, tuple[ui.label, ui.label]] = {}
        with ui.element("dl").classes("figures").style("margin: 0"):
            for key, name in names.items():
                with ui.element("div").classes("figure"):
                    with ui.element("dt"):
                        ui.label(name)
                    with ui.element("dd"):
                        figure = ui.label("–")
                        with ui.element("small").classes("soft").style("font-weight: 400; font-size: 13px"):
                            note = ui.label("")
                    self._shown[key] = figure, note

    def set(self, key: str, figure: str, note: str = "") -> None:
        """Update a figure and its note."""
        for label, text in zip(self._shown[key], (figure, note), strict=True):
            label.set_text(text)


def card(title: str) -> ui.element:
    """A section with a heading, to be filled in a `with` block."""
    with ui.element("section").classes("card") as section:
        heading(2, title)
    return section


def chart_card(title: str, description: str) -> ui.echart:
    """An empty line chart; `description` is for screen readers."""
    with card(title):
        chart = ui.echart(lines([]), renderer="svg").classes("chart")
    chart.props["role"] = "img"
    chart.props["aria-label"] = f"Chart: {description}"
    return chart


def primary_button(label: str, on_click: Callable[[], object]) -> None:
    """A page's main action."""
    ui.button(label, on_click=on_click).props("unelevated no-caps text-color=on-accent")
