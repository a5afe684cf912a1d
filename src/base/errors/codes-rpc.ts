import type { ErrorTable } from './kinds.ts';

/** Errors raised by rpc. A code is stable API: add, never rename. */
export const rpcErrors = {
  'message-too-large': {
    kind: 'invalid',
    text: ({ kind, sizeBytes, limitBytes }) =>
      `message ${kind} has ${sizeBytes} bytes, at most ${limitBytes} may travel at once: split it`,
  },
  'message-version': {
    kind: 'invalid',
    text: ({ version, known }) =>
      `message has format version ${version}, this daemon reads version ${known}: upgrade the older of the two`,
  },
  'message-kind': {
    kind: 'invalid',
    text: ({ kind }) => `message of unknown kind ${kind}: upgrade the older of the two daemons`,
  },
  'message-malformed': {
    kind: 'invalid',
    text: ({ at, problem }) => `malformed message: ${at} ${problem}`,
  },
  'frame-refused': {
    kind: 'invalid',
    text: ({ problem }) => `the other side does not speak the protocol of Ruche's agents: ${problem}`,
  },
  'connection-lost': {
    kind: 'unavailable',
    text: ({ reason }) => `the connection to the other node was lost: ${reason}`,
  },
  'peer-unreachable': {
    kind: 'unavailable',
    text: ({ reason }) => `the other node can't be reached: ${reason}`,
  },
  'peer-disconnected': { kind: 'unavailable', text: ({ reason }) => `disconnected: ${reason}` },
  'peer-version': {
    kind: 'invalid',
    text: ({ what, own, other, isOlder }) =>
      `the other daemon works with ${what} version ${other}, this one with ${own}: upgrade ${isOlder ? 'the other' : 'this one'} to a version between them first`,
  },
  'peer-other-node': {
    kind: 'forbidden',
    text: ({ address, expected, found }) => `node ${found} answers at ${address}, not node ${expected}`,
  },
  'peer-twin': {
    kind: 'unavailable',
    text: ({ nodeId, address, other }) =>
      `two machines are node ${nodeId}, at ${other} and at ${address}: one of them is a copy. Run "docker swarm leave --force" on it and join it again`,
  },
  'session-of-twin': {
    kind: 'unavailable',
    text: ({ nodeId }) =>
      `node ${nodeId} has a session with another manager. If this machine was just restarted that ends by itself; if it is a copy of another, run "docker swarm leave --force" on it and join it again`,
  },
  'peer-removed': {
    kind: 'forbidden',
    text: ({ nodeId }) => `node ${nodeId} is not part of this swarm any more`,
  },
  'image-not-assigned': { kind: 'forbidden', text: ({ image }) => `no task of this node runs image ${image}` },
  'image-from-registry': {
    kind: 'notFound',
    text: ({ image }) => `image ${image} came from a registry: pull it there`,
  },
  'image-not-brought': { kind: 'unavailable', text: ({ from, to, reason }) => `from node ${from} to ${to}: ${reason}` },
  'certificate-refused': {
    kind: 'unauthorized',
    text: ({ problem }) => `the certificate is refused: ${problem}`,
  },
  'manager-starting': { kind: 'unavailable', text: () => 'this manager is starting: it does not know the nodes yet' },
  'handshake-failed': {
    kind: 'unauthorized',
    text: ({ problem }) => `no connection was made: ${problem}`,
  },
  'rpc-listen-failed': {
    kind: 'internal',
    text: ({ address, reason }) =>
      `other nodes can't be served at ${address}: ${reason}. Give another address with --listen-addr`,
  },
  'method-unknown': {
    kind: 'notImplemented',
    text: ({ method }) => `this node does not answer to ${method}`,
  },
  'method-forbidden': {
    kind: 'forbidden',
    text: ({ method, caller, callers }) => `${method} may be called by ${callers}, not by ${caller}`,
  },
  'method-lane': {
    kind: 'invalid',
    text: ({ method, lane }) => `${method} is for the ${lane} connection`,
  },
  'call-cancelled': { kind: 'unavailable', text: ({ method, reason }) => `${method} was given up: ${reason}` },
  'call-failed': {
    kind: 'unavailable',
    text: () => 'the other node failed at this call: its log says why',
  },
  /** What a newer daemon refused with a code that this one does not know. */
  'call-refused': { kind: 'invalid', text: ({ text }) => String(text) },
  'stream-ended': { kind: 'unavailable', text: ({ name }) => `${name} has ended` },
  'join-token-wrong': {
    kind: 'invalid',
    rpc: 'InvalidArgument',
    text: () => 'A valid join token is necessary to join this cluster',
  },
  /** Swarm answers 500 here. */
  'join-other-cluster': {
    kind: 'internal',
    text: ({ digest }) => `remote CA does not match fingerprint. Expected: ${digest}`,
  },
  'remote-address-bad': {
    kind: 'invalid',
    text: ({ address }) =>
      `invalid remote address ${address}: name the manager by host and port, such as 192.0.2.1:2377`,
  },
  'join-unreachable': {
    kind: 'unavailable',
    text: ({ address, reason }) => `no manager of a swarm can be joined at ${address}: ${reason}`,
  },
  'join-manager-deaf': {
    kind: 'invalid',
    text: ({ reason }) =>
      `as a manager it has to serve other nodes, and can't: ${reason}. Give another address with --listen-addr`,
  },
  'join-too-often': {
    kind: 'unavailable',
    text: ({ seconds }) => `too many wrong join tokens came from this address: try again in ${seconds} s`,
  },
  'joins-too-many': {
    kind: 'unavailable',
    text: ({ seconds }) => `too many nodes joined from this address: try again in ${seconds} s`,
  },
  'join-failed': { kind: 'unavailable', text: () => 'the manager failed at this: its log says why' },
  'renewals-too-many': {
    kind: 'unavailable',
    text: ({ nodeId, seconds }) =>
      `node ${nodeId} has had many certificates lately: it gets the next one in ${seconds} s`,
  },
  'join-refused': { kind: 'unavailable', text: ({ reason }) => `the manager did not let this node join: ${reason}` },
  'join-timeout': {
    kind: 'unavailable',
    text: () =>
      'Timeout was reached before node joined. The attempt to join the swarm will continue in the background. Use the "docker info" command to see the current swarm status of your node.',
  },
  'connection-refused': {
    kind: 'unavailable',
    text: ({ address }) => `no manager answers at ${address}`,
  },
} as const satisfies ErrorTable;
