# A site with two names. `www` is a secret with PKCS#12, and `shop` a container.
terraform {
  required_providers {
    openstack = { source = "registry.terraform.io/hashicorp/openstack" }
  }
}

provider "openstack" { use_octavia = true }

variable "subnet" { type = string }
variable "member" { type = string }

resource "openstack_keymanager_secret_v1" "www" {
  name                     = "www ${filesha256("www.p12")}"
  payload                  = filebase64("www.p12")
  payload_content_type     = "application/octet-stream"
  payload_content_encoding = "base64"
  metadata                 = { site = "www" }
  acl {
    read { project_access = false }
  }
  # This provider cannot read a binary payload back. So the name tells it of a new file.
  lifecycle {
    create_before_destroy = true
    ignore_changes        = [payload]
  }
}

resource "openstack_keymanager_secret_v1" "shop" {
  for_each             = toset(["certificate", "private_key", "intermediates"])
  name                 = "shop ${each.key}"
  payload              = file("${each.key}.pem")
  payload_content_type = "text/plain"
}

resource "openstack_keymanager_container_v1" "shop" {
  name = "shop"
  type = "certificate"
  dynamic "secret_refs" {
    for_each = openstack_keymanager_secret_v1.shop
    content {
      name       = secret_refs.key
      secret_ref = secret_refs.value.secret_ref
    }
  }
}

data "openstack_keymanager_container_v1" "shop" { name = openstack_keymanager_container_v1.shop.name }

resource "openstack_lb_loadbalancer_v2" "site" { vip_subnet_id = var.subnet }

resource "openstack_lb_listener_v2" "https" {
  loadbalancer_id           = openstack_lb_loadbalancer_v2.site.id
  protocol                  = "TERMINATED_HTTPS"
  protocol_port             = 443
  default_tls_container_ref = openstack_keymanager_secret_v1.www.secret_ref
  sni_container_refs        = [data.openstack_keymanager_container_v1.shop.container_ref]
}

resource "openstack_lb_pool_v2" "web" {
  listener_id = openstack_lb_listener_v2.https.id
  protocol    = "HTTP"
  lb_method   = "ROUND_ROBIN"
}

resource "openstack_lb_member_v2" "web" {
  pool_id       = openstack_lb_pool_v2.web.id
  address       = var.member
  protocol_port = 80
}

output "address" { value = openstack_lb_loadbalancer_v2.site.vip_address }
