# Alerts on loligo's metrics. Name this file under `rule_files` in prometheus.yml.
groups:
  - name: loligo
    rules:
      - alert: LoligoError
        expr: ceph_health_detail{severity="HEALTH_ERR"} == 1 and on (instance) ceph_health_status == 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The health check {{ $labels.name }} is an error. `ceph health detail` says more."
      - alert: LoligoWarning
        expr: ceph_health_detail{severity="HEALTH_WARN"} == 1 and on (instance) ceph_health_status >= 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The health check {{ $labels.name }} warns. `ceph health detail` says more."
      - alert: LoligoNoQuorum
        expr: absent(ceph_health_status)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No monitor serves metrics. They may have no quorum."
      - alert: LoligoOsdDown
        expr: ceph_osd_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.ceph_daemon }} is down."
      - alert: LoligoPgsInactive
        expr: sum(ceph_pg_total) - sum(ceph_pg_active) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} PGs serve no I/O."
      - alert: LoligoFullSoon
        expr: predict_linear(ceph_cluster_total_used_bytes[2d], 7 * 86400) > 0.85 * ceph_cluster_total_bytes
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "At this rate the cluster is 85 % full within a week."
      - alert: LoligoComputeHostDown
        expr: openstack_nova_agent_state{adminState="enabled"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The compute host {{ $labels.hostname }} is down."
      - alert: LoligoCloudMemoryFull
        expr: sum(openstack_nova_memory_used_bytes) > 0.9 * sum(openstack_nova_memory_available_bytes)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Servers take 90 % of the hosts' memory, so those of a failed host may find no room."
