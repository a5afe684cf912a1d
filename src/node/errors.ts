import { type CodeOf, defineErrors } from '../base/index.ts';
import { advise, COMMAND, quoteCommand } from '../model/index.ts';

export const nodeError = defineErrors({
  'api-starting': { kind: 'unavailable', retryable: true, message: () => 'its daemon is still starting' },
  'volume-unexamined': {
    kind: 'unavailable',
    retryable: true,
    message: ({ volume, reason }: { volume: string; reason: string }) =>
      `cannot check whether the database would start empty in ${volume}: ${reason}; to start without that check, set the service label ruche.database to off`,
  },
  'standby-silent': {
    kind: 'unavailable',
    retryable: true,
    message: ({ volume }: { volume: string }) =>
      advise`waiting for the standby of volume ${volume}, which may have newer data than this node has after its restart; bring the standby back, or accept the data on this node: ${{ Kind: 'accept-volume', Volume: volume }}`,
  },
  'cdi-spec-invalid': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `invalid or unsupported CDI specification: ${reason}`,
  },
  'cdi-device-missing': {
    kind: 'notFound',
    message: ({ name }: { name: string }) =>
      `the CDI device ${name} is no longer on this node: generate its specification again`,
  },
  'engine-ports-too-many': {
    kind: 'invalid',
    message: ({ count, limit }: { count: number; limit: number }) =>
      `${count} host-mode ports would stall the Docker Engine of this node, so the limit is ${limit}: attach the service to an overlay network, or use the host network`,
  },
  'engine-loopback-exposed': {
    kind: 'invalid',
    message: ({ address }: { address: string }) =>
      `the Docker Engine of this node would let other hosts reach a port on ${address}: attach the service to an overlay network, or upgrade to Docker 28`,
  },
  /** The reason completes a sentence that ends in "because". */
  'webhook-failed': { kind: 'unavailable', message: ({ reason }: { reason: string }) => reason },
  'port-forward-failed': {
    kind: 'conflict',
    message: ({ container, port, reason }: { container: string; port: number; reason: string }) =>
      `cannot connect to port ${port} of ${container}: ${reason}`,
  },
  'api-relay-failed': {
    kind: 'internal',
    message: ({ path, reason }: { path: string; reason: string }) =>
      `failed to create the API socket for containers at ${path}: ${reason}`,
  },
  /** Swarm returns HTTP 500 for this error. */
  'join-ca-mismatch': {
    kind: 'internal',
    message: ({ digest }: { digest: string }) => `remote CA does not match fingerprint. Expected: ${digest}`,
  },
  'remote-address-invalid': {
    kind: 'invalid',
    message: ({ address }: { address: string }) =>
      `invalid remote address ${address}: specify the manager's host and port, such as 192.0.2.1:2377`,
  },
  'join-unreachable': {
    kind: 'unavailable',
    retryable: true,
    message: ({ address, reason }: { address: string; reason: string }) =>
      `failed to reach a swarm manager at ${address}: ${reason}`,
  },
  'join-ca-unavailable': { kind: 'unavailable', message: ({ reason }: { reason: string }) => reason },
  'join-waiting': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) =>
      `this node is waiting to join the swarm, because ${reason}. It keeps trying in the background. Run "${COMMAND.dockerInfo}" to see its status, or ${quoteCommand({ Kind: 'leave-cluster' })} to cancel`,
  },
  'join-encryption-failed': {
    kind: 'conflict',
    message: ({ reason }: { reason: string }) => `this node cannot join the encrypted cluster: ${reason}`,
  },
  'join-timeout': {
    kind: 'unavailable',
    retryable: true,
    message: () =>
      `Timeout was reached before node joined. The attempt to join the swarm will continue in the background. Use the "${COMMAND.dockerInfo}" command to see the current swarm status of your node.`,
  },
  'payloads-require-tmpfs': {
    kind: 'internal',
    message: ({ directory, reason }: { directory: string; reason: string }) =>
      `cannot store secrets and configs in ${directory} because it is on a disk: set runDirectory to a tmpfs, or allow the daemon to mount one (${reason})`,
  },
  'project-files-unavailable': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) => `no manager can provide the project's files: ${reason}`,
  },
  'payloads-write-failed': {
    kind: 'internal',
    message: ({ reason }: { reason: string }) => `failed to write the task's secrets and configs: ${reason}`,
  },
  'engine-needs-ipv4': {
    kind: 'invalid',
    message: ({ name }: { name: string }) =>
      `network ${name} is IPv6-only, which this node's Docker Engine does not support: create it with an IPv4 subnet as well`,
  },
  'engine-network-taken': {
    kind: 'conflict',
    message: ({ name }: { name: string }) =>
      advise`this node's Docker Engine has its own network ${name}, as from a Compose project of the same name; stop its containers, and run on that engine's socket: ${{ Kind: 'remove-engine-network', Name: name }}`,
  },
  'network-command-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ command, reason }: { command: string; reason: string }) => `${command}: ${reason}`,
  },
  'overlay-unsupported': {
    kind: 'conflict',
    message: ({ reason }: { reason: string }) => `this node does not support overlay networks: ${reason}`,
  },
  'container-network-unknown': {
    kind: 'notFound',
    message: ({ name }: { name: string }) => `network ${name} not found`,
  },
  'container-endpoint-invalid': { kind: 'invalid', message: ({ reason }: { reason: string }) => reason },
  'local-network-name-taken': {
    kind: 'conflict',
    message: ({ name }: { name: string }) => `network with name ${name} already exists`,
  },
  'local-network-overlaps': {
    kind: 'forbidden',
    message: ({ name, range }: { name: string; range: string }) =>
      `Pool overlaps with other one on this address space: ${range} is in use on this node, so create network ${name} with another subnet`,
  },
  'local-network-in-use': {
    kind: 'forbidden',
    message: ({ name, id, containers }: { name: string; id: string; containers: readonly string[] }) =>
      `error while removing network: network ${name} id ${id} has active endpoints: stop or disconnect ${containers.join(', ')}`,
  },
  'local-networks-unsupported': {
    kind: 'notImplemented',
    message: ({ reason }: { reason: string }) =>
      `containers on this node can use only the networks host and none: ${reason}`,
  },
  'network-config-missing': {
    kind: 'notFound',
    message: ({ name }: { name: string }) =>
      `configuration network "${name}" does not exist on this node: create it on this node with ${COMMAND.dockerNetworkCreate} --config-only`,
  },
  'certificate-replaced': {
    kind: 'conflict',
    message: ({ role }: { role: string }) =>
      `the swarm has replaced this node's certificate with a newer one, probably because the node was restored from an old snapshot or cloned. Run ${role === 'manager' ? `${quoteCommand({ Kind: 'leave-cluster', IsForced: true })} and then ` : ''}"${COMMAND.join}" with a current token to join as a new node`,
  },
  'former-manager': {
    kind: 'unavailable',
    message: ({ nodeId }: { nodeId: string }) =>
      `node ${nodeId} is no longer a manager, according to the other managers`,
  },
  'address-in-use': { kind: 'conflict', message: () => 'Address already in use' },
  'network-not-received': {
    kind: 'unavailable',
    retryable: true,
    message: ({ id }: { id: string }) => `network ${id} has not reached this node yet or has been removed`,
  },
  'directory-unusable': {
    kind: 'invalid',
    message: ({ path, flag, reason }: { path: string; flag: string; reason: string }) =>
      `failed to create directory ${path}: ${reason}. Choose another directory with ${flag}`,
  },
  'already-running': {
    kind: 'conflict',
    message: ({ pid, directory }: { pid?: number | undefined; directory: string }) =>
      `another daemon (${pid === undefined ? 'in another container or PID namespace' : `process ${pid}`}) is already using the state directory ${directory}; ` +
      'stop it, or choose another directory with --state',
  },
  'state-lock-unavailable': {
    kind: 'internal',
    message: ({ directory, reason }: { directory: string; reason: string }) =>
      `failed to lock the state directory ${directory}: ${reason}. Locking requires a file system that supports locks`,
  },
  'state-version': {
    kind: 'conflict',
    message: ({ file, version, supported }: { file: string; version: number; supported: number }) =>
      `${file} has format version ${version}, but this version of Ruche requires ${supported}. Nothing was changed. ` +
      `Run the version of Ruche that wrote it, or run ${quoteCommand({ Kind: 'leave-cluster', IsForced: true })} and then create or join a swarm again`,
  },
  'engine-changed': {
    kind: 'conflict',
    message: ({ previous, engine }: { previous: string; engine: string }) =>
      `this node's swarm containers run on the ${previous} engine and are not visible to the ${engine} engine: start with --engine ${previous} ` +
      `("engine": "${previous}" in the configuration). To switch engines, first run ${quoteCommand({ Kind: 'leave-cluster', IsForced: true })} with the previous engine`,
  },
  'node-removed': {
    kind: 'unavailable',
    message: () =>
      `this node was removed from the swarm and its tasks were stopped. Run ${quoteCommand({ Kind: 'leave-cluster' })} on it before joining again`,
  },
  'swarm-disk-full': {
    kind: 'unavailable',
    retryable: true,
    message: ({ directory }: { directory: string }) =>
      `no space left on device: free up space on the disk that contains ${directory}. Nothing was changed`,
  },
  'rejoin-address-changed': {
    kind: 'invalid',
    message: ({ option, current }: { option: string; current: string }) =>
      `this node is already part of the swarm and keeps its addresses when it reconnects: omit ${option} or set it to ${current}`,
  },
  'leave-timeout': {
    kind: 'unavailable',
    retryable: true,
    message: () =>
      `timed out leaving the swarm; the container engine may not be responding. The operation continues in the background. Use "${COMMAND.dockerInfo}" to see when this node has left`,
  },
  'membership-changing': {
    kind: 'unavailable',
    retryable: true,
    message: ({ operation }: { operation: string }) =>
      `this node is busy with "swarm ${operation}": try again when that operation has finished`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    node: CodeOf<typeof nodeError>;
  }
}
