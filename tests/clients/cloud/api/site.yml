# A member's site.
- hosts: localhost
  gather_facts: false
  module_defaults:
    group/openstack.cloud.openstack: {cloud: devstack}
  tasks:
    - openstack.cloud.image: {name: site, filename: "{{ files }}/disk", disk_format: raw, container_format: bare, min_disk: 1, properties: {os_distro: none}}
    - openstack.cloud.keypair: {name: site, public_key_file: "{{ files }}/key.pub"}
    - openstack.cloud.network: {name: site}
    - openstack.cloud.subnet: {name: site, network: site, cidr: 10.7.0.0/24, dns_nameservers: [192.0.2.53]}
    - openstack.cloud.router: {name: site, network: public, interfaces: [site]}
    - openstack.cloud.security_group: {name: site, description: Web servers}
    - openstack.cloud.security_group_rule: {security_group: site, protocol: tcp, port_range_min: 443, port_range_max: 443, remote_ip_prefix: 0.0.0.0/0}
    - openstack.cloud.port: {name: site, network: site, security_groups: [site]}
    - openstack.cloud.server_group: {name: site, policy: soft-anti-affinity}
    - openstack.cloud.server: {name: web, image: site, flavor: m1.tiny, key_name: site, nics: [{port-name: site}], auto_ip: false, metadata: {role: web}, security_groups: [site]}
    - openstack.cloud.server: {name: db, image: site, flavor: m1.tiny, network: site, auto_ip: false, boot_from_volume: true, volume_size: 1, terminate_volume: true, security_groups: [site]}
    - openstack.cloud.floating_ip: {server: web, network: public, wait: true}
    - openstack.cloud.volume: {name: data, size: 1}
    - openstack.cloud.volume_snapshot: {name: data, volume: data}
    - openstack.cloud.volume_backup: {name: data, volume: data}
    - openstack.cloud.server_volume: {server: db, volume: data}
