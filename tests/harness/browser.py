"""Debian's Chromium on the web page. It collects the console's errors, and checks pages with axe-core.

Playwright is imported only when a browser starts, so tests can be collected where it is not installed.
"""

from __future__ import annotations

import contextlib
import importlib.resources
import os
import shutil
import sys
import sysconfig
from collections.abc import Iterator
from typing import TYPE_CHECKING

from harness.built import BROWSER_PYTHON
from harness.wait import LIMIT_SECONDS

if TYPE_CHECKING:
    from playwright.sync_api import Locator, Page

PACKAGES = BROWSER_PYTHON.parents[1] / f"lib/python{sysconfig.get_python_version()}/site-packages"
FLAGS = ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update"]
TIMEOUT_MS = LIMIT_SECONDS * 1000
DESK = {"width": 1280, "height": 800}
PHONE = {"width": 375, "height": 700}
# Nothing if the page fits its window; else the widths, and the last elements that reach beyond it.
TOO_WIDE = """document.documentElement.scrollWidth <= innerWidth ? null : [
    document.documentElement.scrollWidth, innerWidth,
    ...[...document.querySelectorAll("body *")]
        .filter(e => e.getBoundingClientRect().right > innerWidth).slice(-5).map(e => e.outerHTML.slice(0, 200))]"""


class Browser:
    """One tab. Its methods do what a person does."""

    def __init__(self, page: Page) -> None:
        self.page = page
        self.errors: list[str] = []
        page.set_default_timeout(TIMEOUT_MS)
        page.on("console", lambda m: self.errors.append(f"{m.location['url']}: {m.text}") if m.type == "error" else None)
        page.on("pageerror", lambda error: self.errors.append(str(error)))

    def row(self, name: str) -> Locator:
        return self.page.locator("tbody tr").filter(has=self.page.get_by_text(name, exact=True))

    def click(self, label: str, within: Locator | None = None) -> None:
        """Follows a link or presses a button, and waits for the next page."""
        scope = within or self.page.locator("main")
        with self.page.expect_navigation():
            scope.locator("a, button").filter(has_text=label, visible=True).first.click()

    def go(self, label: str) -> None:
        self.click(label, self.page.locator("nav"))

    def more(self, label: str) -> None:
        self.page.locator("summary").click()
        self.click(label, self.page.locator(".menu"))

    def fill(self, fields: dict[str, str]) -> None:
        for label, value in fields.items():
            field = self.page.get_by_label(label, exact=True)
            if field.evaluate("field => field.tagName") == "SELECT":
                field.select_option(field.locator("option", has_text=value).first.get_attribute("value"))
            else:
                field.fill(value)

    def submit(self, fields: dict[str, str] | None = None) -> None:
        self.fill(fields or {})
        with self.page.expect_navigation():
            self.page.locator(".form button").click()

    def sees(self, selector: str, text: str) -> None:
        """Waits for a text, without a reload."""
        self.page.locator(selector).filter(has_text=text).first.wait_for()

    def audit(self) -> None:
        """No serious violation of axe-core's rules, and nothing wider than the window."""
        self.page.evaluate((importlib.resources.files("axe_playwright_python") / "axe.min.js").read_text())
        options = {"iframes": False, "preload": False, "resultTypes": ["violations"]}
        found = self.page.evaluate("options => axe.run(options).then(result => result.violations)", options)
        serious = [(v["id"], v["nodes"][0]["html"]) for v in found if v["impact"] in ("serious", "critical")]
        assert not serious, f"{self.page.url}: {serious}"

        too_wide = self.page.evaluate(TOO_WIDE)
        assert not too_wide, f"{self.page.url} is too wide: {too_wide}"

    def shot(self, name: str) -> None:
        """Saves a screenshot, if SCREENSHOTS names a folder."""
        if folder := os.environ.get("SCREENSHOTS"):
            self.page.screenshot(path=f"{folder}/{name}.png")


@contextlib.contextmanager
def chromium(**options: bool) -> Iterator[Browser]:
    """It fails at the end if the console had an error."""
    sys.path.append(str(PACKAGES))
    from playwright.sync_api import sync_playwright

    with sync_playwright() as playwright:
        program = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=FLAGS)
        browser = Browser(program.new_page(viewport=DESK, reduced_motion="reduce", locale="en-GB", **options))
        try:
            yield browser
        except Exception:
            print(browser.page.url, browser.errors, browser.page.locator("#page").inner_text(), sep="\n")
            raise

        assert not browser.errors, f"the browser's console has errors: {browser.errors}"
