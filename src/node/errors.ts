import { type CodeOf, defineErrors } from '../base/index.ts';

export const nodeError = defineErrors({
  'image-not-assigned': {
    kind: 'forbidden',
    message: ({ image }: { image: string }) => `no task of this node runs image ${image}`,
  },
  'image-from-registry': {
    kind: 'notFound',
    message: ({ image }: { image: string }) => `image ${image} came from a registry: pull it there`,
  },
  'image-not-brought': {
    kind: 'unavailable',
    retryable: true,
    message: ({ from, to, reason }: { from: string; to: string; reason: string }) =>
      `from node ${from} to ${to}: ${reason}`,
  },
  /** Swarm answers 500 here. */
  'join-other-cluster': {
    kind: 'internal',
    message: ({ digest }: { digest: string }) => `remote CA does not match fingerprint. Expected: ${digest}`,
  },
  'remote-address-bad': {
    kind: 'invalid',
    message: ({ address }: { address: string }) =>
      `invalid remote address ${address}: name the manager by host and port, such as 192.0.2.1:2377`,
  },
  'join-unreachable': {
    kind: 'unavailable',
    retryable: true,
    message: ({ address, reason }: { address: string; reason: string }) =>
      `no manager of a swarm can be joined at ${address}: ${reason}`,
  },
  'join-timeout': {
    kind: 'unavailable',
    retryable: true,
    message: () =>
      'Timeout was reached before node joined. The attempt to join the swarm will continue in the background. Use the "docker info" command to see the current swarm status of your node.',
  },
  'payloads-no-memory': {
    kind: 'internal',
    message: ({ directory, reason }: { directory: string; reason: string }) =>
      `secrets and configs are not written to a disk, and ${directory} is on one: give the daemon a runDirectory on a tmpfs, or the right to mount one (${reason})`,
  },
  'payloads-not-written': {
    kind: 'internal',
    message: ({ reason }: { reason: string }) => `the node can't write the task's secrets and configs: ${reason}`,
  },
  'engine-needs-ipv4': {
    kind: 'invalid',
    message: ({ name }: { name: string }) =>
      `network ${name} has IPv6 alone, which the Docker Engine of this node can't have: make it with an IPv4 subnet as well`,
  },
  'network-program-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ command, why }: { command: string; why: string }) => `${command}: ${why}`,
  },
  'overlay-missing': {
    kind: 'conflict',
    message: ({ why }: { why: string }) => `this node can have no networks of the swarm: ${why}`,
  },
  'network-config-missing': {
    kind: 'notFound',
    message: ({ name }: { name: string }) =>
      `configuration network "${name}" does not exist on this node: docker network create --config-only makes it there`,
  },
  'address-in-use': { kind: 'conflict', message: () => 'Address already in use' },
  'network-not-told': {
    kind: 'unavailable',
    retryable: true,
    message: ({ id }: { id: string }) => `this node was not told of network ${id} yet, or it is gone`,
  },
  'directory-unusable': {
    kind: 'invalid',
    message: ({ path, flag, reason }: { path: string; flag: string; reason: string }) =>
      `the directory ${path} can't be made: ${reason}. Choose another one with ${flag}`,
  },
  'already-running': {
    kind: 'conflict',
    message: ({ pid, directory }: { pid?: number | undefined; directory: string }) =>
      `another daemon (${pid === undefined ? 'of another container or PID namespace' : `process ${pid}`}) uses the state directory ${directory} already; ` +
      'stop it, or choose another with --state',
  },
  'state-lock-unavailable': {
    kind: 'internal',
    message: ({ directory, reason }: { directory: string; reason: string }) =>
      `the state directory ${directory} can't be locked: ${reason}. The program flock of the package util-linux is needed, and a file system that knows locks`,
  },
  'engine-changed': {
    kind: 'conflict',
    message: ({ before, engine }: { before: string; engine: string }) =>
      `this node is in a swarm whose containers run on the ${before} engine, which the ${engine} engine does not see: start with --engine ${before} ` +
      `("engine": "${before}" in the configuration) as before, and to change it run "docker swarm leave --force" there first`,
  },
  'node-removed': {
    kind: 'unavailable',
    message: () =>
      'this node was removed from the swarm and its tasks were stopped. Run "docker swarm leave" on it, then it can join again',
  },
  'swarm-disk-full': {
    kind: 'unavailable',
    retryable: true,
    message: ({ directory }: { directory: string }) =>
      `no space left on device: free some on the disk that holds ${directory}. Nothing was changed`,
  },
  'leave-timeout': {
    kind: 'unavailable',
    retryable: true,
    message: () =>
      'leaving the swarm takes long: the container engine may not answer. It goes on in the background; "docker info" says when this node is out',
  },
  'membership-changing': {
    kind: 'unavailable',
    retryable: true,
    message: ({ what }: { what: string }) => `this node is busy with "swarm ${what}": try again when that has ended`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    node: CodeOf<typeof nodeError>;
  }
}
