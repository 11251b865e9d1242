"""Boots a real guest from the web page, reads its log, and sees its screen. usage: console.py CLOUD_DIR"""

import sys

from browser import chromium
from members import address
from o_http import Cloud, openrc

login = openrc(sys.argv[1])
with chromium() as b:
    b.page.goto(f"http://{address(Cloud(sys.argv[1]))}/dashboard/")
    b.submit({"User": login["OS_USERNAME"], "Password": login["OS_PASSWORD"]})
    b.click("Create server")
    b.submit({"Name": "one", "Image": "tiny", "Flavor": "m1.tiny", "Root volume in GiB": "1"})
    b.sees(".title .badge", "Active")
    b.click("Console")
    b.page.frame_locator("iframe").locator("html.noVNC_connected canvas").wait_for()
    b.audit()
    b.shot("console")
    b.click("one")
    b.click("Log")
    b.sees(".log", "Linux")
    b.audit()
    b.shot("log")
    b.click("one")
    b.more("Delete")
    b.submit()
    b.sees(".empty", "No servers yet")
