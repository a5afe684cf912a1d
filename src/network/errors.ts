import { type CodeOf, defineErrors } from '../base/index.ts';

export const networkError = defineErrors({
  'agent-state-unwritten': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) => `the node can't write down what it shall run: ${reason}`,
  },
  'network-namespace-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ name, why }: { name: string; why: string }) => `the network namespace ${name} can't be made: ${why}`,
  },
  'networks-of-another-daemon': {
    kind: 'unavailable',
    retryable: true,
    message: ({ namespace }: { namespace?: string | undefined }) =>
      `another daemon of this machine has networks: two need a network namespace each, as in \`ruche lab\`, or that one leaves its swarm${
        namespace === undefined
          ? ''
          : `; if it is gone for good, end its containers and run \`ip netns delete ${namespace}\``
      }`,
  },
  'network-not-as-planned': {
    kind: 'unavailable',
    retryable: true,
    message: ({ cause }: { cause?: unknown }) =>
      `the networks of this node could not be set up${cause instanceof Error ? `: ${cause.message}` : ': something keeps changing them'}`,
  },
  'wireguard-missing': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'this node has no WireGuard, which encrypted networks need: `ruche doctor` says how to get it',
  },
  'nft-gone': {
    kind: 'unavailable',
    retryable: true,
    message: () =>
      'this node has networks that were made with nft, which is gone: install nftables again and restart ruche, or reboot to go on without',
  },
  'network-keeper-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ why }: { why: string }) => `the process that answers for names of services does not: ${why}`,
  },
  'network-keeper-stays': {
    kind: 'unavailable',
    retryable: true,
    message: ({ pid }: { pid: number }) =>
      `process ${pid}, which an earlier daemon started to answer for names of services, does not end: see what holds it up`,
  },
  'host-port-taken': {
    kind: 'conflict',
    message: ({ port, protocol }: { port: number; protocol: string }) =>
      port === 0
        ? `this node has no ${protocol} port left to publish`
        : `port ${port}/${protocol} of this node is taken: a program listens there, or another service publishes it (ss -lnp shows which program)`,
  },
  'node-addresses-taken': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'this node has no address left for a task that is in no network',
  },
  'network-settings-unusable': {
    kind: 'invalid',
    message: ({ why }: { why: string }) => `the settings of the network can't be used on this node: ${why}`,
  },
  'task-address-unknown': {
    kind: 'unavailable',
    retryable: true,
    message: ({ address }: { address: string }) =>
      `this node knows of no task that has the address ${address}: it may have been removed meanwhile`,
  },
  'network-namespace-name-invalid': {
    kind: 'invalid',
    message: ({ name }: { name: string }) => `${JSON.stringify(name)} is no name of a network namespace`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    network: CodeOf<typeof networkError>;
  }
}
