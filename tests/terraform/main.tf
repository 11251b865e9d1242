# A small site in a cloud of `loligo up --cloud`. `run.sh` makes it, changes it, and destroys it.
terraform {
  required_providers {
    openstack = { source = "terraform-provider-openstack/openstack" }
  }
}

# 1 at first, then 2: names, sizes and rules change in place.
variable "round" { type = number }

data "openstack_networking_network_v2" "public" { external = true }

resource "openstack_identity_project_v3" "site" { name = "site-${var.round}" }
resource "openstack_identity_role_v3" "site" { name = "site" }
resource "openstack_identity_user_v3" "site" {
  name     = "site"
  password = "only a test ${var.round}"
}
resource "openstack_identity_role_assignment_v3" "site" {
  user_id    = openstack_identity_user_v3.site.id
  project_id = openstack_identity_project_v3.site.id
  role_id    = openstack_identity_role_v3.site.id
}
resource "openstack_identity_application_credential_v3" "site" { name = "site" }

resource "openstack_images_image_v2" "site" {
  name             = "site-${var.round}"
  local_file_path  = "disk.raw"
  container_format = "bare"
  disk_format      = "raw"
  tags             = ["round-${var.round}"]
}
resource "openstack_blockstorage_volume_v3" "root" {
  size     = 1
  image_id = openstack_images_image_v2.site.id
}
resource "openstack_blockstorage_volume_v3" "data" {
  name                 = "data-${var.round}"
  size                 = var.round
  enable_online_resize = true
}

resource "openstack_networking_network_v2" "site" {
  name = "site"
  tags = ["round-${var.round}"]
}
resource "openstack_networking_subnet_v2" "site" {
  network_id      = openstack_networking_network_v2.site.id
  cidr            = "10.9.0.0/24"
  dns_nameservers = ["192.0.2.${var.round}"]
}
resource "openstack_networking_router_v2" "site" {
  name                = "site-${var.round}"
  external_network_id = data.openstack_networking_network_v2.public.id
}
resource "openstack_networking_router_interface_v2" "site" {
  router_id = openstack_networking_router_v2.site.id
  subnet_id = openstack_networking_subnet_v2.site.id
}
resource "openstack_networking_secgroup_v2" "site" { name = "site" }
resource "openstack_networking_secgroup_rule_v2" "site" {
  security_group_id = openstack_networking_secgroup_v2.site.id
  direction         = "ingress"
  ethertype         = "IPv4"
  protocol          = "tcp"
  port_range_min    = 22
  port_range_max    = 22 * var.round
  remote_ip_prefix  = "0.0.0.0/0"
}
resource "openstack_networking_port_v2" "site" {
  network_id         = openstack_networking_network_v2.site.id
  security_group_ids = [openstack_networking_secgroup_v2.site.id]
  fixed_ip { subnet_id = openstack_networking_subnet_v2.site.id }
}
resource "openstack_networking_floatingip_v2" "site" {
  pool       = data.openstack_networking_network_v2.public.name
  port_id    = openstack_networking_port_v2.site.id
  depends_on = [openstack_networking_router_interface_v2.site]
}

resource "openstack_compute_keypair_v2" "site" { name = "site" }
resource "openstack_compute_servergroup_v2" "site" {
  name     = "site"
  policies = ["affinity"]
}
resource "openstack_compute_flavor_v2" "site" {
  count     = 2
  name      = "site-${count.index}"
  ram       = 64 * (count.index + 1)
  vcpus     = 1
  disk      = 1
  is_public = true
}
resource "openstack_compute_instance_v2" "from_volume" {
  name      = "from-volume-${var.round}"
  flavor_id = openstack_compute_flavor_v2.site[0].id
  key_pair  = openstack_compute_keypair_v2.site.name
  metadata  = { round = var.round }
  tags      = ["round-${var.round}"]
  user_data = "#!/bin/sh"
  network { port = openstack_networking_port_v2.site.id }
  scheduler_hints { group = openstack_compute_servergroup_v2.site.id }
  block_device {
    uuid             = openstack_blockstorage_volume_v3.root.id
    source_type      = "volume"
    destination_type = "volume"
  }
}
resource "openstack_compute_instance_v2" "from_image" {
  name            = "from-image"
  image_id        = openstack_images_image_v2.site.id
  flavor_id       = openstack_compute_flavor_v2.site[var.round - 1].id
  security_groups = slice(["default", openstack_networking_secgroup_v2.site.name], 0, var.round)
  config_drive    = true
  network { uuid = openstack_networking_subnet_v2.site.network_id }
}
resource "openstack_compute_volume_attach_v2" "data" {
  instance_id = openstack_compute_instance_v2.from_volume.id
  volume_id   = openstack_blockstorage_volume_v3.data.id
}

resource "openstack_lb_loadbalancer_v2" "site" {
  name          = "site-${var.round}"
  vip_subnet_id = openstack_networking_subnet_v2.site.id
}
resource "openstack_lb_listener_v2" "site" {
  loadbalancer_id     = openstack_lb_loadbalancer_v2.site.id
  protocol            = "HTTP"
  protocol_port       = 80
  connection_limit    = 100 * var.round
  timeout_client_data = 10000 * var.round
  allowed_cidrs       = ["10.${var.round}.0.0/16"]
  insert_headers      = { X-Forwarded-For = "true" }
}
resource "openstack_lb_pool_v2" "site" {
  listener_id = openstack_lb_listener_v2.site.id
  protocol    = "HTTP"
  lb_method   = var.round == 1 ? "ROUND_ROBIN" : "LEAST_CONNECTIONS"
  persistence {
    type        = "APP_COOKIE"
    cookie_name = "session"
  }
}
resource "openstack_lb_member_v2" "site" {
  count         = 1 + var.round
  pool_id       = openstack_lb_pool_v2.site.id
  subnet_id     = openstack_networking_subnet_v2.site.id
  address       = "192.0.2.${10 + count.index}"
  protocol_port = 8080
  weight        = var.round
}
resource "openstack_lb_monitor_v2" "site" {
  pool_id     = openstack_lb_pool_v2.site.id
  type        = "HTTP"
  url_path    = "/health-${var.round}"
  delay       = 5 * var.round
  timeout     = 3
  max_retries = 2
}
resource "openstack_lb_pool_v2" "pictures" {
  loadbalancer_id = openstack_lb_loadbalancer_v2.site.id
  protocol        = "HTTP"
  lb_method       = "SOURCE_IP"
}
resource "openstack_lb_members_v2" "pictures" {
  pool_id = openstack_lb_pool_v2.pictures.id
  member {
    address       = "192.0.2.${20 + var.round}"
    protocol_port = 8080
  }
}
resource "openstack_lb_l7policy_v2" "pictures" {
  name             = "pictures-${var.round}"
  listener_id      = openstack_lb_listener_v2.site.id
  action           = "REDIRECT_TO_POOL"
  redirect_pool_id = openstack_lb_pool_v2.pictures.id
}
resource "openstack_lb_l7rule_v2" "pictures" {
  l7policy_id  = openstack_lb_l7policy_v2.pictures.id
  type         = "PATH"
  compare_type = "STARTS_WITH"
  value        = "/pictures-${var.round}"
}
