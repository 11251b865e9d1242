"""The page of PCI devices, and a flavor that takes one. The test reports the devices in the fake host's name."""

from cluster import FOLDER, ODD, check, loligo, printed_url
from o_http import Cloud, openrc
from playwright.sync_api import expect

from harness.browser import TIMEOUT_MS, chromium

expect.set_options(timeout=TIMEOUT_MS)
URL = printed_url()
admin = Cloud(FOLDER)


def device(bus, name, classes, serial=None, **more):
    functions = [
        {"address": f"0000:{bus}:00.{number}", "vendor_id": 0x1B36, "product_id": bus, "class": kind, "serial": serial}
        for number, kind in enumerate(classes)
    ]
    return {"address": functions[0]["address"], "name": name, "functions": functions, **more}


def report(devices):
    [service] = admin.ok("GET", "/compute/v2.1/os-services")["services"]
    [secret] = [file.read_text().strip() for file in FOLDER.glob("agent*/**/secret")]
    path = f"/compute/agents/{service['host']}/told"
    status, said = admin.ask("POST", path, {"pci_devices": devices}, {"x-auth-token": secret, "x-loligo-format-level": "5"})
    assert status == 204, said


def row(text):
    return main.get_by_role("row").filter(has_text=text)


with chromium() as browser:
    page = browser.page
    main = page.locator("main")
    page.goto(URL)
    browser.submit({"User": "admin", "Password": openrc(FOLDER)["OS_PASSWORD"]})
    page.goto(f"{URL}admin/devices")
    expect(main).to_contain_text("Switch the IOMMU on")

    report(
        [
            device(10, "Graphics card", [0x0300, 0x0403]),
            device(11, "Spare drive", [0x0108], "S4X1", has_data=True),
            device(12, ODD, [0x0108], "S4X2", obstacle="its drive nvme0n1 belongs to an OSD"),
        ]
    )
    expect(row("belongs to an OSD")).to_contain_text("Host needs it")
    expect(row("belongs to an OSD").get_by_role("link", name="Offer")).to_have_count(0)

    print("-- a drive with data is offered only with consent")
    browser.click("Offer", row("Spare drive"))
    browser.submit({"Alias": "fast"})
    expect(main).to_contain_text("Erase it, or offer it with its data")
    check(browser, "devices-offer")
    main.get_by_label("Offer it with its data").check()
    browser.submit()
    expect(row("Spare drive")).to_contain_text("Free")

    print("-- a flavor has the drive, and room to grow")
    browser.click("Create flavor")
    browser.submit({"Name": "fast", "Memory (MiB)": "128", "Disk (GiB)": "1", "Can grow to (vCPUs)": "1", "PCI device": "fast"})
    expect(main).to_contain_text("must be between the flavor's own size and 255")
    check(browser, "devices-flavor")
    browser.submit({"Can grow to (vCPUs)": "8"})
    expect(row("fast:1")).to_be_visible()

    [flavor] = [flavor["id"] for flavor in admin.ok("GET", "/compute/v2.1/flavors")["flavors"] if flavor["name"] == "fast"]
    specs = admin.ok("GET", f"/compute/v2.1/flavors/{flavor}/os-extra_specs")["extra_specs"]
    assert specs == {"hw:hotplug_max_vcpus": "8", "pci_passthrough:alias": "fast:1"}, specs

    print("-- its server has the drive, and leaves it to be cleaned")
    disk = {"source_type": "blank", "destination_type": "local", "boot_index": 0, "volume_size": 1}
    body = {"name": "database", "flavorRef": flavor, "networks": "none", "block_device_mapping_v2": [disk]}
    _, made = admin.ask("POST", "/compute/v2.1/servers", {"server": body}, {"openstack-api-version": "compute 2.60"})
    server = admin.until("server", made["server"]["id"], "ACTIVE")["id"]
    page.goto(f"{URL}admin/devices")
    expect(row("Spare drive")).to_contain_text("database")
    assert f"offered as fast, and in use by server {server}" in loligo("cloud", "pci", "list", "--dir", str(FOLDER))
    check(browser, "devices")

    admin.ok("DELETE", f"/compute/v2.1/servers/{server}")
    expect(row("Spare drive")).to_contain_text("Needs cleaning")
    browser.click("Withdraw", row("Spare drive"))
    browser.submit()
    expect(row("Spare drive")).to_contain_text("Not offered")
