/** Keys that a cluster does not support, each with the advice of its error and the result of following it. */

export interface Advice {
  /** Keys of a service, in YAML's flow style. */
  readonly rejected: string;
  /** A part of the error message. */
  readonly hint: string;
  readonly corrected: string;
}

const removed = (rejected: string, corrected = ''): Advice => ({ rejected, hint: 'remove the', corrected });
const replaced = (rejected: string, line: string): Advice => ({ rejected, hint: line, corrected: line });

export const advice: readonly Advice[] = [
  removed('blkio_config: {weight: 300}'),
  removed('cpu_rt_period: 1000'),
  removed('cpu_rt_runtime: 1000'),
  removed('credential_spec: {file: a.json}'),
  removed('isolation: hyperv'),
  removed('mac_address: "02:42:ac:11:00:02"'),
  removed('runtime: kata'),
  removed('network_mode: "service:init"'),
  removed('volumes: [{type: npipe, source: a, target: /a}]'),
  removed('networks: {default: {ipv4_address: 10.9.0.5}}', 'networks: {default: {}}'),
  removed('networks: {default: {interface_name: eth7}}', 'networks: {default: {}}'),
  replaced('cgroup: host', 'volumes: ["/sys/fs/cgroup:/sys/fs/cgroup:ro"]'),
  replaced('cgroup_parent: batch', 'mem_limit: 512m'),
  replaced('network_mode: none', 'networks: [isolated]'),
  replaced('pre_start: [{command: "true"}]', 'depends_on: {init: {condition: service_completed_successfully}}'),
  replaced('security_opt: ["writable-cgroups=true"]', 'privileged: true'),
  replaced('storage_opt: {size: 1G}', 'tmpfs: ["/tmp:size=1g"]'),
  replaced('use_api_socket: true', 'volumes: ["/var/run/docker.sock:/var/run/docker.sock"]'),
  replaced('userns_mode: keep-id', 'user: "1000:1000"'),
  replaced('uts: host', "hostname: '{{.Node.Hostname}}'"),
  replaced('volumes_from: [init]', 'volumes: ["./shared:/shared"]'),
  { rejected: 'tmpfs: ["/a:uid=1000"]', hint: 'mode=1777', corrected: 'tmpfs: ["/a:mode=1777"]' },
  { rejected: 'ports: ["[::1]:8099:80"]', hint: '127.0.0.1', corrected: 'ports: ["127.0.0.1:8099:80"]' },
  removed('volumes: ["./mnt:/mnt:rslave"]', 'volumes: ["./mnt:/mnt"]'),
  {
    rejected: 'post_start: [{command: id, privileged: true}]',
    hint: 'user: root',
    corrected: 'post_start: [{command: id, user: root}]',
  },
];

/** Returns a Compose file with one service for each set of keys. The first one is on line 4. */
export function projectWith(keys: readonly string[]): string {
  return [
    'networks: {isolated: {internal: true}}',
    'services:',
    '  init: {image: busybox, command: "true"}',
    ...keys.map((text, at) => `  app${at}: {image: busybox, command: sleep 9999, stop_grace_period: 1s, ${text}}`),
  ].join('\n');
}
