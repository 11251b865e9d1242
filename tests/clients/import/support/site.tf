# A site of two projects, made by the administrator. The login comes from the environment.
terraform {
  required_providers { openstack = { source = "terraform-provider-openstack/openstack" } }
}
variable "disk" {}
variable "key" {}

resource "openstack_identity_project_v3" "p" {
  for_each    = toset(["shop", "lab"])
  name        = each.key
  description = "The ${each.key}'s <things>"
  tags        = ["moved"]
}
resource "openstack_identity_user_v3" "u" {
  for_each           = { shop = "shöp's password", lab = "a long one: ${sha512("x")}" }
  name               = each.key
  password           = each.value
  default_project_id = openstack_identity_project_v3.p[each.key].id
  extra              = { email = "${each.key}@example.org" }
}
data "openstack_identity_role_v3" "member" { name = "member" }
resource "openstack_identity_role_assignment_v3" "shop" {
  user_id    = openstack_identity_user_v3.u["shop"].id
  project_id = openstack_identity_project_v3.p["shop"].id
  role_id    = data.openstack_identity_role_v3.member.id
}
resource "openstack_identity_group_v3" "lab" { name = "lab" }
resource "openstack_identity_role_assignment_v3" "lab" {
  group_id   = openstack_identity_group_v3.lab.id
  project_id = openstack_identity_project_v3.p["lab"].id
  role_id    = data.openstack_identity_role_v3.member.id
}
resource "openstack_compute_quotaset_v2" "shop" {
  project_id                  = openstack_identity_project_v3.p["shop"].id
  instances                   = 7
  cores                       = 9
  ram                         = 4096
  key_pairs                   = 5
  metadata_items              = 64
  server_groups               = 3
  server_group_members        = 4
  injected_files              = 5
  injected_file_content_bytes = 10240
  injected_file_path_bytes    = 255
  lifecycle { ignore_changes = [fixed_ips, floating_ips, security_groups, security_group_rules] }
}
resource "openstack_networking_quota_v2" "shop" {
  project_id          = openstack_identity_project_v3.p["shop"].id
  network             = 3
  subnet              = 4
  subnetpool          = 1
  port                = 50
  router              = 2
  floatingip          = 2
  rbac_policy         = 1
  security_group      = 5
  security_group_rule = 40
}
resource "openstack_compute_flavor_v2" "small" {
  name        = "small"
  ram         = 256
  vcpus       = 1
  disk        = 1
  swap        = 16
  is_public   = true
  extra_specs = { "hw_rng:allowed" = "true" }
}
resource "openstack_images_image_v2" "tiny" {
  name             = "tiny"
  local_file_path  = var.disk
  disk_format      = "raw"
  container_format = "bare"
  visibility       = "public"
  tags             = ["base"]
  properties       = { os_distro = "busybox" }
}
resource "openstack_networking_network_v2" "public" {
  name     = "public"
  external = true
  segments {
    network_type     = "flat"
    physical_network = "public"
  }
}
resource "openstack_networking_subnet_v2" "public" {
  network_id  = openstack_networking_network_v2.public.id
  cidr        = "203.0.113.0/24"
  enable_dhcp = false
}
resource "openstack_networking_network_v2" "vlan" {
  name = "vlan"
  segments {
    network_type     = "vlan"
    physical_network = "public"
    segmentation_id  = 77
  }
}
resource "openstack_networking_rbac_policy_v2" "vlan" {
  action        = "access_as_shared"
  object_type   = "network"
  object_id     = openstack_networking_network_v2.vlan.id
  target_tenant = openstack_identity_project_v3.p["lab"].id
}

locals {
  login = { for name, user in openstack_identity_user_v3.u : name => user.password }
}
provider "openstack" {
  alias       = "shop"
  user_name   = "shop"
  password    = local.login.shop
  tenant_name = "shop"
}
provider "openstack" {
  alias       = "lab"
  user_name   = "lab"
  password    = local.login.lab
  tenant_name = "lab"
}
module "shop" {
  source    = "./project"
  providers = { openstack = openstack.shop }
  name      = "shop"
  key       = var.key
  image     = openstack_images_image_v2.tiny.id
  flavor    = openstack_compute_flavor_v2.small.id
  public    = openstack_networking_subnet_v2.public.network_id
}
module "lab" {
  source      = "./project"
  providers   = { openstack = openstack.lab }
  name        = "lab"
  key         = var.key
  image       = openstack_images_image_v2.tiny.id
  flavor      = openstack_compute_flavor_v2.small.id
  public      = openstack_networking_subnet_v2.public.network_id
  from_volume = true
}
output "logins" {
  value     = local.login
  sensitive = true
}
output "projects" {
  value     = { shop = module.shop, lab = module.lab }
  sensitive = true
}
