# What one project has. Both have the same addresses.
terraform {
  required_providers { openstack = { source = "terraform-provider-openstack/openstack" } }
}
variable "name" {}
variable "key" {}
variable "image" {}
variable "flavor" {}
variable "public" {}
variable "from_volume" { default = false }

resource "openstack_identity_application_credential_v3" "robot" { name = "robot" }
resource "openstack_compute_keypair_v2" "key" {
  name       = "key"
  public_key = var.key
}
resource "openstack_compute_servergroup_v2" "apart" {
  name     = "apart"
  policies = ["soft-anti-affinity"]
}
resource "openstack_networking_network_v2" "inner" {
  name = "inner"
  tags = ["a", "b"]
}
resource "openstack_networking_subnet_v2" "inner" {
  network_id      = openstack_networking_network_v2.inner.id
  cidr            = "10.1.0.0/24"
  dns_nameservers = ["10.1.0.53"]
}
resource "openstack_networking_subnet_v2" "six" {
  network_id        = openstack_networking_network_v2.inner.id
  cidr              = "fd00:1::/64"
  ip_version        = 6
  ipv6_address_mode = "slaac"
  ipv6_ra_mode      = "slaac"
}
resource "openstack_networking_router_v2" "r" {
  name                = var.name
  external_network_id = var.public
}
resource "openstack_networking_router_interface_v2" "r" {
  router_id = openstack_networking_router_v2.r.id
  subnet_id = openstack_networking_subnet_v2.inner.id
}
resource "openstack_networking_router_route_v2" "r" {
  router_id        = openstack_networking_router_interface_v2.r.router_id
  destination_cidr = "10.9.0.0/16"
  next_hop         = "10.1.0.9"
}
resource "openstack_networking_secgroup_v2" "ssh" {
  name        = "ssh"
  description = "Who may log in"
}
resource "openstack_networking_secgroup_rule_v2" "ssh" {
  security_group_id = openstack_networking_secgroup_v2.ssh.id
  direction         = "ingress"
  ethertype         = "IPv4"
  protocol          = "tcp"
  port_range_min    = 22
  port_range_max    = 22
  remote_ip_prefix  = "0.0.0.0/0"
}
resource "openstack_networking_port_v2" "p" {
  name               = "first"
  network_id         = openstack_networking_subnet_v2.six.network_id
  security_group_ids = [openstack_networking_secgroup_v2.ssh.id]
  fixed_ip {
    subnet_id  = openstack_networking_subnet_v2.inner.id
    ip_address = "10.1.0.10"
  }
  allowed_address_pairs { ip_address = "10.1.0.99" }
  extra_dhcp_option {
    name  = "ntp-server"
    value = "10.1.0.123"
  }
}
resource "openstack_networking_floatingip_v2" "f" {
  pool       = "public"
  port_id    = openstack_networking_port_v2.p.id
  fixed_ip   = "10.1.0.10"
  depends_on = [openstack_networking_router_interface_v2.r]
}
resource "openstack_blockstorage_volume_v3" "base" {
  name     = "base"
  size     = 1
  image_id = var.image
  metadata = { kept = "yes" }
}
resource "openstack_blockstorage_volume_v3" "clone" {
  name          = "clone"
  size          = 1
  source_vol_id = openstack_blockstorage_volume_v3.base.id
}
resource "openstack_compute_instance_v2" "s" {
  name         = var.name
  flavor_id    = var.flavor
  image_id     = var.from_volume ? null : var.image
  key_pair     = openstack_compute_keypair_v2.key.name
  config_drive = true
  user_data    = "#!/bin/sh\ncat /proc/sys/kernel/random/uuid >/kept; sync; echo \"kept $(cat /kept)\"\n"
  metadata     = { role = var.name }
  tags         = ["web"]
  scheduler_hints { group = openstack_compute_servergroup_v2.apart.id }
  network { port = openstack_networking_port_v2.p.id }
  dynamic "block_device" {
    for_each = var.from_volume ? [var.image] : []
    content {
      uuid                  = block_device.value
      source_type           = "image"
      destination_type      = "volume"
      volume_size           = 1
      boot_index            = 0
      delete_on_termination = true
    }
  }
}
resource "openstack_compute_volume_attach_v2" "clone" {
  instance_id = openstack_compute_instance_v2.s.id
  volume_id   = openstack_blockstorage_volume_v3.clone.id
}

output "server" { value = openstack_compute_instance_v2.s.id }
output "mac" { value = openstack_networking_port_v2.p.mac_address }
output "floating" { value = openstack_networking_floatingip_v2.f.address }
output "volume" { value = openstack_blockstorage_volume_v3.base.id }
output "credential" {
  value     = { id = openstack_identity_application_credential_v3.robot.id, secret = openstack_identity_application_credential_v3.robot.secret }
  sensitive = true
}
