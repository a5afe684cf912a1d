groups:
  - name: ruche
    rules:
      - alert: NodeNotReady
        expr: up{job="ruche"} == 0 or ruche_ready == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} is not participating. Its /ready endpoint gives the reason.'
      - alert: NodeDown
        expr: max(ruche_nodes{state="down"}) > 0
        labels: { severity: critical }
        annotations:
          summary: 'The managers have lost contact with a node. Run "ruche status".'
      - alert: QuorumLost
        expr: max(ruche_raft_has_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: 'The cluster has no leader.'
      - alert: ManagerDown
        expr: ruche_raft_follower_up == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The manager {{ $labels.node_id }} is down.'
      - alert: ReplicasMissing
        expr: max by (service) (ruche_service_replicas_desired{mode!~".*-job", service!~".+--preview-.+"} - ruche_service_replicas_ready) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Tasks are missing. Run "ruche explain {{ $labels.service }}".'
      - alert: TasksRestarting
        expr: sum by (service) (increase(ruche_service_restarts_total{service!~".+--preview-.+"}[15m])) > 5
        labels: { severity: warning }
        annotations:
          summary: 'The tasks of {{ $labels.service }} restart often.'
      - alert: UpdatePaused
        expr: max by (service) (ruche_service_update_state{state=~".*paused", service!~".+--preview-.+"}) == 1
        labels: { severity: warning }
        annotations:
          summary: 'An update or rollback of {{ $labels.service }} has failed.'
      - alert: TasksPending
        expr: max(ruche_tasks{state="pending"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Some tasks fit on no node. Run "ruche status".'
      - alert: NetworkNearlyFull
        expr: ruche_network_addresses_used / ruche_network_addresses_capacity > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The network {{ $labels.network }} is running out of IP addresses.'
      - alert: DiskPressure
        expr: ruche_disk_pressure == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is low on disk space.'
      - alert: NodeCondition
        expr: max by (node, condition) (ruche_node_condition{condition!="disk-pressure"})
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.node }} has the condition {{ $labels.condition }}. Run "ruche status" for the fix.'
      - alert: FrequentElections
        expr: changes(ruche_raft_term[10m]) > 3
        labels: { severity: warning }
        annotations:
          summary: 'Elections are frequent. Check the network and the disks of the managers.'
      - alert: SlowManagerDisk
        expr: histogram_quantile(0.99, rate(ruche_raft_sync_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is too slow.'
      - alert: CertificateExpiring
        expr: ruche_certificate_expiry_timestamp_seconds - time() < 86400 * 7
        labels: { severity: warning }
        annotations:
          summary: 'The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within a week.'
      - alert: IngressCertificateExpiring
        expr: max by (host) (ruche_ingress_certificate_expiry_timestamp_seconds) - time() < 86400 * 14 and max by (host) (ruche_ingress_certificate_renewal_timestamp_seconds) < time()
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: 'The certificate of {{ $labels.host }} expires within two weeks. Run "ruche ingress status".'
      - alert: IngressCertificateFailing
        expr: max by (host) (ruche_ingress_certificate_failures) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: 'The cluster cannot get a certificate for {{ $labels.host }}. Run "ruche ingress status".'
      - alert: IngressErrors
        expr: sum by (service) (rate(ruche_ingress_requests_total{code="5xx", service!~".+--preview-.+"}[5m])) / sum by (service) (rate(ruche_ingress_requests_total[5m])) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'More than 5% of the HTTP requests for {{ $labels.service }} fail.'
      - alert: VolumeBackupFailing
        expr: max by (service) (ruche_volume_backup_failing + ruche_volume_backup_overdue) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The backup of {{ or $labels.service "the cluster state" }} has failed or is overdue. "ruche status" has the reason.'
      - alert: BackupOld
        expr: time() - max by (service) (ruche_volume_backup_last_success_timestamp_seconds > 0) > 86400 * 8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The last backup of {{ or $labels.service "the cluster state" }} is more than eight days old. Run "ruche backup ls".'
      - alert: BackupRepositoryFailing
        expr: max(ruche_backup_repository_failing) == 1
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: 'The check of the backup repository has failed. Run "ruche status".'
      - alert: DataMissing
        expr: max by (volume) (ruche_volume_missing_copies) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'Data of the volume {{ $labels.volume }} is missing. Run "ruche status".'
      - alert: StandbyUnhealthy
        expr: max by (volume, node_id) (ruche_volume_standby_healthy) == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The standby of the volume {{ $labels.volume }} is missing, behind or failing. Run "ruche status".'
      - alert: RouteWithoutTasks
        expr: max by (route) (ruche_ingress_route_tasks{service!~".+--preview-.+"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'No task serves {{ $labels.route }}. Run "ruche ingress status".'
      - alert: NoPrimary
        expr: max by (service) (ruche_service_has_primary{service!~".+--preview-.+"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The service has no primary. Run "ruche explain {{ $labels.service }}".'
      - alert: LogShippingFailing
        expr: increase(ruche_log_shipping_failures_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot reach a log collector. Its log has the reason.'
      - alert: LogsUnconfirmed
        expr: increase(ruche_log_unconfirmed_bytes_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: 'A log collector has not confirmed lines from {{ $labels.instance }}, so they may be missing.'
      - alert: LogsDropped
        expr: ruche_log_dropped_bytes_total > 0 unless ruche_log_dropped_bytes_total == ruche_log_dropped_bytes_total offset 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has deleted logs before they were shipped.'
