"""Keys, buckets, upload and download by clicks alone. usage: pages.py URL LABEL=VALUE..."""

import pathlib
import subprocess
import sys

from playwright.sync_api import expect

from harness.browser import TIMEOUT_MS, chromium

NAME = "<img src=x onerror=alert(1)> 100% ü.html"
PAGE = b"<script>alert(1)</script>" * 400_000
# The browser's Python has no boto3.
USE_LIMITED_KEY = """
import os, sys
from gateways import client, refused
s3 = client(os.environ["AWS_ENDPOINT_URL"], sys.argv[1:])
s3.get_object(Bucket="photos", Key="by-s3")
s3.list_objects(Bucket="photos", Prefix="by-")
refused("AccessDenied", s3.list_objects, Bucket="photos")
refused("AccessDenied", s3.get_object, Bucket="photos", Key="large")
refused("AccessDenied", s3.put_object, Bucket="photos", Key="by-s3")
"""
expect.set_options(timeout=TIMEOUT_MS)


def try_limited_key(b, main):
    """For the project's bucket photos."""
    b.go("Limited keys")
    b.click("Create limited key")
    b.audit()
    b.submit({"Name": "gallery", "Buckets": "photos", "Prefix": "by-", "Expires": "soon"})
    b.sees(".form .error", "is a time")
    b.submit({"Expires": "2020-01-01"})
    b.sees(".form .error", "in the past")
    b.submit({"Expires": "2100-01-01"})
    expect(main).to_contain_text("only this once")
    keys = main.locator("code").all_inner_texts()[-2:]
    subprocess.run(["/usr/bin/python3", "-c", USE_LIMITED_KEY, *keys], check=True)

    b.go("Limited keys")
    main.get_by_role("link", name="gallery", exact=True).click()
    expect(main).to_contain_text("arn:aws:s3:::photos/by-*")
    expect(main).to_contain_text("2100-01-01")
    b.audit()
    b.click("Delete")
    b.submit()
    expect(main).to_contain_text("No limited keys yet")


with chromium() as b:
    b.page.goto(sys.argv[1])
    b.submit(dict(field.split("=", 1) for field in sys.argv[2:]))
    main = b.page.locator("main")
    if sys.argv[2].startswith("Ceph"):
        b.go("S3 users")
        b.click("Create user")
        b.submit({"Name": ".."})
        b.sees(".form .error", "more than dots")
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
        try_limited_key(b, main)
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
