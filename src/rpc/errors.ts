import { type CodeOf, defineErrors } from '../base/index.ts';

export const rpcError = defineErrors({
  'message-too-large': {
    kind: 'invalid',
    message: ({ kind, sizeBytes, limitBytes }: { kind: string; sizeBytes: number; limitBytes: number }) =>
      `message ${kind} has ${sizeBytes} bytes, at most ${limitBytes} may travel at once: split it`,
  },
  'message-version': {
    kind: 'invalid',
    message: ({ version, known }: { version: number; known: number }) =>
      `message has format version ${version}, this daemon reads version ${known}: upgrade the older of the two`,
  },
  'message-kind': {
    kind: 'invalid',
    message: ({ kind }: { kind: string }) => `message of unknown kind ${kind}: upgrade the older of the two daemons`,
  },
  'message-malformed': {
    kind: 'invalid',
    message: ({ at, problem }: { at: string; problem: string }) => `malformed message: ${at} ${problem}`,
  },
  'frame-refused': {
    kind: 'invalid',
    message: ({ problem }: { problem: string }) =>
      `the other side does not speak the protocol of Ruche's agents: ${problem}`,
  },
  'connection-lost': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) => `the connection to the other node was lost: ${reason}`,
  },
  'peer-unreachable': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) => `the other node can't be reached: ${reason}`,
  },
  'peer-disconnected': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) => `disconnected: ${reason}`,
  },
  'peer-version': {
    kind: 'invalid',
    message: ({ what, own, other, isOlder }: { what: string; own: string; other: string; isOlder: boolean }) =>
      `the other daemon works with ${what} version ${other}, this one with ${own}: upgrade ${isOlder ? 'the other' : 'this one'} to a version between them first`,
  },
  'peer-other-node': {
    kind: 'forbidden',
    message: ({ address, expected, found }: { address: string; expected: string; found: string }) =>
      `node ${found} answers at ${address}, not node ${expected}`,
  },
  'peer-twin': {
    kind: 'unavailable',
    retryable: true,
    message: ({ nodeId, address, other }: { nodeId: string; address: string; other: string }) =>
      `two machines are node ${nodeId}, at ${other} and at ${address}: one of them is a copy. Run "docker swarm leave --force" on it and join it again`,
  },
  'peer-removed': {
    kind: 'forbidden',
    message: ({ nodeId }: { nodeId: string }) => `node ${nodeId} is not part of this swarm any more`,
  },
  'certificate-refused': {
    kind: 'unauthorized',
    message: ({ problem }: { problem: string }) => `the certificate is refused: ${problem}`,
  },
  'handshake-failed': {
    kind: 'unauthorized',
    message: ({ problem }: { problem: string }) => `no connection was made: ${problem}`,
  },
  'rpc-listen-failed': {
    kind: 'internal',
    message: ({ address, reason }: { address: string; reason: string }) =>
      `other nodes can't be served at ${address}: ${reason}. Give another address with --listen-addr`,
  },
  'method-unknown': {
    kind: 'notImplemented',
    message: ({ method }: { method: string }) => `this node does not answer to ${method}`,
  },
  'method-forbidden': {
    kind: 'forbidden',
    message: ({ method, caller, callers }: { method: string; caller: string; callers: string }) =>
      `${method} may be called by ${callers}, not by ${caller}`,
  },
  'method-lane': {
    kind: 'invalid',
    message: ({ method, lane }: { method: string; lane: string }) => `${method} is for the ${lane} connection`,
  },
  'call-cancelled': {
    kind: 'unavailable',
    retryable: true,
    message: ({ method, reason }: { method: string; reason: string }) => `${method} was given up: ${reason}`,
  },
  'call-failed': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'the other node failed at this call: its log says why',
  },
  /** The peer sent an error that could not be decoded. */
  'call-refused': { kind: 'invalid', message: ({ text }: { text: string }) => text },
  'stream-ended': {
    kind: 'unavailable',
    retryable: true,
    message: ({ name }: { name: string }) => `${name} has ended`,
  },
  'join-refused': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) => `the manager did not let this node join: ${reason}`,
  },
  'connection-refused': {
    kind: 'unavailable',
    retryable: true,
    message: ({ address }: { address: string }) => `no manager answers at ${address}`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    rpc: CodeOf<typeof rpcError>;
  }
}
