# Removes what site.yml makes.
- hosts: localhost
  gather_facts: false
  module_defaults:
    group/openstack.cloud.openstack: {cloud: devstack}
  tasks:
    - openstack.cloud.server_volume: {server: db, volume: data, state: absent}
    - openstack.cloud.server: {name: web, delete_ips: true, state: absent}
    - openstack.cloud.server: {name: db, state: absent}
    - openstack.cloud.volume_backup: {name: data, state: absent}
    - openstack.cloud.volume_snapshot: {name: data, state: absent}
    - openstack.cloud.volume: {name: data, state: absent}
    - openstack.cloud.server_group: {name: site, state: absent}
    - openstack.cloud.port: {name: site, state: absent}
    - openstack.cloud.security_group: {name: site, state: absent}
    - openstack.cloud.router: {name: site, state: absent}
    - openstack.cloud.subnet: {name: site, state: absent}
    - openstack.cloud.network: {name: site, state: absent}
    - openstack.cloud.keypair: {name: site, state: absent}
    - openstack.cloud.image: {name: site, state: absent}
