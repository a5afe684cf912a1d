import { type CodeOf, defineErrors, formatBytes, type RucheError } from '../base/index.ts';
import { quoteCommand } from '../model/index.ts';

export const rpcError = defineErrors({
  'message-too-large': {
    kind: 'invalid',
    message: ({ kind, sizeBytes, limitBytes }: { kind: string; sizeBytes: number; limitBytes: number }) =>
      `message ${kind} is ${formatBytes(sizeBytes)}, which exceeds the limit of ${formatBytes(limitBytes)}: split it`,
  },
  'message-version': {
    kind: 'invalid',
    message: ({ version, supported }: { version: number; supported: number }) =>
      `message has format version ${version}, but this daemon supports version ${supported}: upgrade the older daemon`,
  },
  'message-kind': {
    kind: 'invalid',
    message: ({ kind }: { kind: string }) => `unknown message kind ${kind}: upgrade the older daemon`,
  },
  'message-malformed': {
    kind: 'invalid',
    message: ({ at, problem }: { at: string; problem: string }) => `malformed message: ${at} ${problem}`,
  },
  'protocol-violation': {
    kind: 'invalid',
    message: ({ problem }: { problem: string }) => `the peer violated the Ruche RPC protocol: ${problem}`,
  },
  'connection-lost': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string; isHostAlive?: boolean }) =>
      `the connection to the other node was lost: ${reason}`,
  },
  'peer-unreachable': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) => `the other node is unreachable: ${reason}`,
  },
  'peer-disconnected': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) => `disconnected: ${reason}`,
  },
  'peer-renewed': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'disconnected: the node renewed its certificate',
  },
  'peer-version': {
    kind: 'invalid',
    message: ({ what, local, other, isOlder }: { what: string; local: string; other: string; isOlder: boolean }) =>
      `the other daemon supports ${what} version ${other}, but this one supports ${local}: upgrade ${isOlder ? 'the other daemon' : 'this daemon'} ` +
      (what === 'protocol' ? 'so that both run the same version of Ruche' : 'to an intermediate version first'),
  },
  'peer-identity-mismatch': {
    kind: 'forbidden',
    message: ({ address, expected, found }: { address: string; expected: string; found: string }) =>
      `expected node ${expected} at ${address}, but found node ${found}`,
  },
  'peer-duplicate': {
    kind: 'unavailable',
    retryable: true,
    message: ({ nodeId, address, other }: { nodeId: string; address: string; other: string }) =>
      `two hosts use the identity of node ${nodeId}, at ${other} and ${address}: one of them is a clone. Run ${quoteCommand({ Kind: 'leave-cluster', IsForced: true })} on the clone and join it again`,
  },
  'peer-removed': {
    kind: 'forbidden',
    message: ({ nodeId }: { nodeId: string }) => `node ${nodeId} is no longer part of this swarm`,
  },
  'certificate-rejected': {
    kind: 'unauthorized',
    message: ({ problem }: { problem: string }) => `certificate rejected: ${problem}`,
  },
  'handshake-failed': {
    kind: 'unauthorized',
    message: ({ problem }: { problem: string }) => `handshake failed: ${problem}`,
  },
  'rpc-listen-failed': {
    kind: 'internal',
    message: ({ address, reason }: { address: string; reason: string }) =>
      `failed to listen for other nodes on ${address}: ${reason}. Choose another address with --listen-addr`,
  },
  'method-unknown': {
    kind: 'notImplemented',
    message: ({ method }: { method: string }) => `this node does not implement method ${method}`,
  },
  'method-forbidden': {
    kind: 'forbidden',
    message: ({ method, caller, callers }: { method: string; caller: string; callers: string }) =>
      `${method} may be called by ${callers}, not by ${caller}`,
  },
  'method-wrong-channel': {
    kind: 'invalid',
    message: ({ method, channel }: { method: string; channel: string }) =>
      `${method} must be called on the ${channel} connection`,
  },
  'call-canceled': {
    kind: 'unavailable',
    retryable: true,
    message: ({ method, reason }: { method: string; reason: string }) => `${method} was canceled: ${reason}`,
  },
  'call-failed': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'internal error on the other node: see its daemon log',
  },
  /** The peer sent an error that could not be decoded. */
  'call-rejected': { kind: 'invalid', message: ({ text }: { text: string }) => text },
  'tunnel-closed': { kind: 'unavailable', message: () => 'the other node closed the stream' },
  'tunnel-aborted': { kind: 'unavailable', message: () => 'the other node aborted the stream' },
  'stream-ended': {
    kind: 'unavailable',
    retryable: true,
    message: ({ name }: { name: string }) => `${name} has ended`,
  },
  'join-rejected': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) => `the manager rejected the join request: ${reason}`,
  },
  'connection-refused': {
    kind: 'unavailable',
    retryable: true,
    message: ({ address }: { address: string }) => `failed to connect to a manager at ${address}`,
  },
});

export function protocolError(problem: string): RucheError {
  return rpcError('protocol-violation', { problem });
}

declare module '../base/index.ts' {
  interface ErrorCodes {
    rpc: CodeOf<typeof rpcError>;
  }
}
