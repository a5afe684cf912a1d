# Patroni's dynamic configuration: https://patroni.readthedocs.io/en/latest/dynamic_configuration.html
# Each member stores it in etcd when it starts, so use "ruche deploy" to change it, and not "patronictl edit-config".

# A commit waits for one standby, and only that standby can take over. Any other value can lose acknowledged writes.
synchronous_mode: true
synchronous_mode_strict: true
# The synchronous standby has every acknowledged write, however far it seems to be behind.
maximum_lag_on_failover: 1000000000000

ttl: 20
loop_wait: 1
retry_timeout: 9
primary_start_timeout: 30

postgresql:
  use_pg_rewind: true
  remove_data_directory_on_rewind_failure: true
  remove_data_directory_on_diverged_timelines: true
  pg_hba:
    - local all all trust
    - local replication all trust
    - host all all all scram-sha-256
    - host replication patroni all scram-sha-256
  parameters:
    max_connections: 100
    shared_buffers: 128MB
    # A member that is down cannot fill the other disks. If it misses more than this, it copies the whole database again.
    max_slot_wal_keep_size: 4GB
    wal_sender_timeout: 10s
    wal_receiver_timeout: 10s
    wal_retrieve_retry_interval: 500ms
