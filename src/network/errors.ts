import { type CodeOf, defineErrors } from '../base/index.ts';
import { COMMAND, quoteCommand } from '../model/index.ts';

export const networkError = defineErrors({
  'agent-state-write-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) => `failed to save the agent's state: ${reason}`,
  },
  'network-namespace-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ name, reason }: { name: string; reason: string }) =>
      `failed to create or remove network namespace ${name}: ${reason}`,
  },
  'host-network-locked': {
    kind: 'unavailable',
    retryable: true,
    message: ({ namespace }: { namespace?: string | undefined }) =>
      `another daemon already manages networks on this host: run each daemon in its own network namespace, as \`${COMMAND.lab}\` does, or make the other daemon leave its swarm${
        namespace === undefined
          ? ''
          : `; if that daemon no longer exists, stop its containers and run \`ip netns delete ${namespace}\``
      }`,
  },
  'network-setup-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ cause }: { cause?: unknown }) =>
      `failed to set up this node's networks${cause instanceof Error ? `: ${cause.message}` : ': another process keeps changing them'}`,
  },
  'wireguard-missing': {
    kind: 'unavailable',
    retryable: true,
    message: () =>
      `encrypted networks require WireGuard, which is not available on this node: run ${quoteCommand({ Kind: 'check-host' })} for installation instructions`,
  },
  'nft-missing': {
    kind: 'unavailable',
    retryable: true,
    message: () =>
      "this node's networks were set up with nft, which is no longer available: reinstall nftables and restart ruche, or reboot to continue without it",
  },
  'netd-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) =>
      `netd, which serves DNS and published ports, is not responding: ${reason}`,
  },
  'netd-stop-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ pid }: { pid: number }) =>
      `failed to stop netd process ${pid}, which an earlier daemon started: check what is blocking the process`,
  },
  'host-port-in-use': {
    kind: 'conflict',
    message: ({ port, protocol }: { port: number; protocol: string }) =>
      port === 0
        ? `no free ${protocol} port is available to publish on this node`
        : `port ${port}/${protocol} is already in use on this node by another process or service: run \`ss -lnp\` to find the process`,
  },
  'host-port-of-program': {
    kind: 'conflict',
    message: ({ port }: { port: string }) =>
      `a program of this node has used port ${port} in the last hour: publish another port, or ask an administrator for the privilege port`,
  },
  'host-address-port-in-use': {
    kind: 'conflict',
    message: ({ address, ports }: { address: string; ports: string }) =>
      `cannot publish ${address}:${ports}: the port is already in use on this node, or the node does not have that address`,
  },
  'local-address-in-use': {
    kind: 'forbidden',
    message: ({ address }: { address: string }) =>
      `Address already in use: ${address} is reserved or belongs to another container`,
  },
  'node-addresses-exhausted': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'no free IP address is available on this node for a task without networks',
  },
  'network-settings-unusable': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `the network's configuration is not usable on this node: ${reason}`,
  },
  'task-address-unknown': {
    kind: 'unavailable',
    retryable: true,
    message: ({ address }: { address: string }) =>
      `no task on this node has the address ${address}: the task may have been removed`,
  },
  'network-namespace-name-invalid': {
    kind: 'invalid',
    message: ({ name }: { name: string }) => `invalid network namespace name ${JSON.stringify(name)}`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    network: CodeOf<typeof networkError>;
  }
}
