"""Checks a built site in Chromium. scripts/check/site runs it."""

from __future__ import annotations

import os
import shutil
import sys
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from selenium import webdriver
from selenium.webdriver.common.by import By
from selenium.webdriver.support.wait import WebDriverWait

# Each query, and the page that its first result must open.
SEARCHES = {
    "retry": "/docs/reference/retries/",
    "ssh": "/docs/reference/hosts/",
    "--until-done": "/docs/reference/watching/",
}
# Each query, and an anchor of the command reference that must be among its results.
ANCHORS = {"--skip-sent": "new_task--skip-sent", "--cacert": "--cacert", "dead replay": "worker-dead-replay"}
REFERENCE = "/docs/cli/"
PICTURED = ["/", REFERENCE, "/docs/guide/several-machines/", "/docs/reference/limits/", "/docs/permissions/"]
WIDE, LAPTOP, NARROW = 1400, 1300, 380
TIMEOUT = 60


class QuietHandler(SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: Any) -> None:
        pass


def start_browser() -> Any:
    options = webdriver.ChromeOptions()
    options.binary_location = str(shutil.which("chromium"))
    for name in ("headless", "disable-gpu", "disable-background-networking", "disable-component-update"):
        options.add_argument(f"--{name}")
    if os.geteuid() == 0:
        options.add_argument("--no-sandbox")
    return webdriver.Chrome(options, webdriver.ChromeService(shutil.which("chromedriver")))


class Site:
    def __init__(self, browser: Any, url: str, screenshots: Path) -> None:
        self.browser = browser
        self.url = url
        self.screenshots = screenshots
        self.failures = 0

    def check(self, is_ok: bool, text: str) -> None:
        print("ok:" if is_ok else "FAILED:", text)
        self.failures += not is_ok

    def emulate(self, width: int, colours: str) -> None:
        screen = {"width": width, "height": 1100, "deviceScaleFactor": 1, "mobile": False}
        self.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", screen)
        media = {"features": [{"name": "prefers-color-scheme", "value": colours}]}
        self.browser.execute_cdp_cmd("Emulation.setEmulatedMedia", media)
        # The theme remembers the colours of the previous visit.
        self.browser.get(self.url + "/site.css")
        self.browser.execute_script("localStorage.clear()")

    def photograph(self, name: str) -> None:
        self.browser.save_screenshot(str(self.screenshots / f"{name}.png"))

    def check_look(self, name: str, width: int, colours: str, scheme: str) -> None:
        self.emulate(width, colours)
        for page in PICTURED:
            self.browser.get(self.url + page)
            self.photograph(f"{name}-{Path(page).name or 'overview'}")
        found = self.browser.find_element(By.TAG_NAME, "body").get_attribute("data-md-color-scheme")
        self.check(found == scheme, f"{name}: the colour scheme is {found}")

    def check_widths(self, pages: list[str]) -> None:
        """Tables and code may scroll sideways, but no page as a whole."""
        self.emulate(NARROW, "light")
        too_wide = []
        for page in pages:
            self.browser.get(self.url + page)
            if self.browser.execute_script("return document.documentElement.scrollWidth") > NARROW:
                too_wide.append(page)
        self.check(not too_wide, f"of {len(pages)} pages, these are wider than {NARROW} pixels: {too_wide}")

    def check_tables(self) -> None:
        self.browser.get(self.url + "/docs/permissions/")
        cells = " ".join(table.text for table in self.browser.find_elements(By.TAG_NAME, "table"))
        self.check("|" in cells and "\\|" not in cells, "patterns in tables have no escaped `|`")

    def check_reference(self) -> None:
        self.emulate(LAPTOP, "light")
        self.browser.get(self.url + REFERENCE + "#worker--lines")
        self.photograph("options")
        script = """return [...document.querySelectorAll('article *')]
            .filter(it => it.scrollWidth > it.clientWidth + 1 && it.clientWidth > 0 && it.matches('code, p, h4'))
            .map(it => it.textContent.slice(0, 40))"""
        cut = self.browser.execute_script(script)
        self.check(not cut, f"at {LAPTOP} pixels, these parts of the command reference are cut off: {cut}")

    def check_anchor(self, query: str, anchor: str) -> None:
        self.search(query)
        links = [it.get_attribute("href") for it in self.browser.find_elements(By.CLASS_NAME, "md-search-result__link")]
        found = {(link.path, link.fragment) for link in map(urlsplit, links)}
        self.check((REFERENCE, anchor) in found, f"`{query}` finds {REFERENCE}#{anchor}")

    def search(self, query: str) -> Any:
        """Types the query, and returns the link of the first result."""
        self.emulate(WIDE, "light")
        self.browser.get(self.url)
        wait = WebDriverWait(self.browser, TIMEOUT)
        field = self.browser.find_element(By.NAME, "query")
        field.click()
        # Typing the word at once leaves no results of a shorter one on the screen.
        self.browser.execute_cdp_cmd("Input.insertText", {"text": query})
        field.send_keys(webdriver.Keys.END)
        first = wait.until(lambda browser: browser.find_element(By.CLASS_NAME, "md-search-result__link"))
        wait.until(lambda _: first.is_displayed())
        self.photograph(f"search-{query}")
        return first

    def check_search(self, query: str, page: str) -> None:
        self.search(query).click()
        wait = WebDriverWait(self.browser, TIMEOUT)
        opened = wait.until(lambda browser: urlsplit(browser.current_url).path.removeprefix("/"))
        self.check(f"/{opened}" == page, f"the first result for `{query}` opens /{opened}")


def main(directory: Path, screenshots: Path) -> int:
    screenshots.mkdir(exist_ok=True)
    server = ThreadingHTTPServer(("127.0.0.1", 0), partial(QuietHandler, directory=str(directory)))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    with start_browser() as browser:
        site = Site(browser, f"http://127.0.0.1:{server.server_port}", screenshots)
        for query, page in SEARCHES.items():
            site.check_search(query, page)
        for query, anchor in ANCHORS.items():
            site.check_anchor(query, anchor)
        site.check_reference()
        site.check_look("light", WIDE, "light", "default")
        site.check_look("dark", WIDE, "dark", "slate")
        site.check_look("narrow", NARROW, "light", "default")
        site.check_tables()
        site.check_widths([f"/{path.relative_to(directory)}" for path in sorted(directory.rglob("index.html"))])
    print(f"the screenshots are in {screenshots}")
    return int(site.failures > 0)


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), Path(sys.argv[2])))
