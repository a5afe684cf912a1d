import type { ErrorTable } from './kinds.ts';

/** Errors raised by network. A code is stable API: add, never rename. */
export const networkErrors = {
  'network-namespace-failed': {
    kind: 'unavailable',
    text: ({ name, why }) => `the network namespace ${name} can't be made: ${why}`,
  },
  'network-program-failed': {
    kind: 'unavailable',
    text: ({ command, why }) => `${command}: ${why}`,
  },
  'networks-of-another-daemon': {
    kind: 'unavailable',
    text: ({ namespace }) =>
      `another daemon of this machine has networks: two need a network namespace each, as in \`ruche lab\`, or that one leaves its swarm${
        namespace === undefined
          ? ''
          : `; if it is gone for good, end its containers and run \`ip netns delete ${namespace}\``
      }`,
  },
  'network-not-as-planned': {
    kind: 'unavailable',
    text: ({ cause }) =>
      `the networks of this node could not be set up${cause instanceof Error ? `: ${cause.message}` : ': something keeps changing them'}`,
  },
  'wireguard-missing': {
    kind: 'unavailable',
    text: () => 'this node has no WireGuard, which encrypted networks need: `ruche doctor` says how to get it',
  },
  'nft-gone': {
    kind: 'unavailable',
    text: () =>
      'this node has networks that were made with nft, which is gone: install nftables again and restart ruche, or reboot to go on without',
  },
  'overlay-missing': {
    kind: 'conflict',
    text: ({ why }) => `this node can have no networks of the swarm: ${why}`,
  },
  'network-keeper-failed': {
    kind: 'unavailable',
    text: ({ why }) => `the process that answers for names of services does not: ${why}`,
  },
  'network-keeper-stays': {
    kind: 'unavailable',
    text: ({ pid }) =>
      `process ${pid}, which an earlier daemon started to answer for names of services, does not end: see what holds it up`,
  },
  'host-port-taken': {
    kind: 'conflict',
    text: ({ port, protocol }) =>
      Number(port) === 0
        ? `this node has no ${protocol} port left to publish`
        : `port ${port}/${protocol} of this node is taken: a program listens there, or another service publishes it (ss -lnp shows which program)`,
  },
  'node-addresses-taken': {
    kind: 'unavailable',
    text: () => 'this node has no address left for a task that is in no network',
  },
  'network-config-missing': {
    kind: 'notFound',
    text: ({ name }) =>
      `configuration network "${name}" does not exist on this node: docker network create --config-only makes it there`,
  },
  'network-settings-unusable': {
    kind: 'invalid',
    text: ({ why }) => `the settings of the network can't be used on this node: ${why}`,
  },
  'network-not-attachable': {
    kind: 'forbidden',
    text: ({ name }) =>
      `Could not attach to network ${name}: rpc error: code = PermissionDenied desc = network ${name} not manually attachable`,
  },
  'address-outside-subnets': {
    kind: 'invalid',
    text: ({ address }) => `invalid endpoint settings: no configured subnet contains IP address ${address}`,
  },
  'address-in-use': { kind: 'conflict', text: () => 'Address already in use' },
  'network-attach-failed': {
    kind: 'unavailable',
    text: ({ why }) =>
      `attaching to network failed, make sure your network options are correct and check manager logs: ${why}`,
  },
  'task-address-unknown': {
    kind: 'unavailable',
    text: ({ address }) =>
      `this node knows of no task that has the address ${address}: it may have been removed meanwhile`,
  },
  'network-not-told': {
    kind: 'unavailable',
    text: ({ id }) => `this node was not told of network ${id} yet, or it is gone`,
  },
  'network-namespace-name-invalid': {
    kind: 'invalid',
    text: ({ name }) => `${JSON.stringify(name)} is no name of a network namespace`,
  },
} as const satisfies ErrorTable;
