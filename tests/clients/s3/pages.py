"""Keys, buckets, upload and download by clicks alone. usage: pages.py URL LABEL=VALUE..."""

import pathlib
import sys

from browser import TIMEOUT_MS, chromium
from playwright.sync_api import expect

NAME = "<img src=x onerror=alert(1)> 100% ü.html"
PAGE = b"<script>alert(1)</script>" * 400_000
expect.set_options(timeout=TIMEOUT_MS)

with chromium() as b:
    b.page.goto(sys.argv[1])
    b.submit(dict(field.split("=", 1) for field in sys.argv[2:]))
    main = b.page.locator("main")
    if sys.argv[2].startswith("Ceph"):
        b.go("S3 users")
        b.click("Create user")
        b.submit({"Name": "carol"})
        b.click("Create key")
        expect(main.locator("tbody tr")).to_have_count(2)
        b.audit()
        b.click("Buckets")
    else:
        b.go("S3 keys")
        b.click("Create key")
        expect(main).to_contain_text("Secret key")
        b.audit()
        b.go("Buckets")
    b.click("Create bucket")
    b.submit({"Name": "No Name"})
    b.sees(".form .error", "small letters")
    b.submit({"Name": "pages"})
    b.click("Upload")
    b.fill({"Name": "folder/"})
    b.page.get_by_label("File").set_input_files({"name": NAME, "mimeType": "text/html", "buffer": PAGE})
    b.page.locator(".form button").click()
    expect(main.locator("h1")).to_have_text("folder/")
    b.audit()
    b.shot("objects")

    link = main.get_by_role("link", name=NAME, exact=True)
    headers = b.page.request.get(link.evaluate("link => link.href")).headers
    assert headers["content-type"] == "application/octet-stream" and "sandbox" in headers["content-security-policy"], headers
    with b.page.expect_download() as download:
        link.click()
    assert pathlib.Path(download.value.path()).read_bytes() == PAGE

    b.click("Delete", b.row(NAME))
    b.submit()
    main.get_by_role("link", name="pages").click()
    main.get_by_role("link", name="Buckets").click()
    b.click("Delete", b.row("pages"))
    b.submit()
    expect(main.get_by_role("link", name="pages")).to_have_count(0)
