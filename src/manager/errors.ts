import { type CodeOf, defineErrors } from '../base/index.ts';

export const managerError = defineErrors({
  'session-of-twin': {
    kind: 'unavailable',
    retryable: true,
    message: ({ nodeId }: { nodeId: string }) =>
      `node ${nodeId} has a session with another manager. If this machine was just restarted that ends by itself; if it is a copy of another, run "docker swarm leave --force" on it and join it again`,
  },
  'join-token-wrong': {
    kind: 'invalid',
    rpc: 'InvalidArgument',
    message: () => 'A valid join token is necessary to join this cluster',
  },
  'join-manager-deaf': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) =>
      `as a manager it has to serve other nodes, and can't: ${reason}. Give another address with --listen-addr`,
  },
  'join-too-often': {
    kind: 'unavailable',
    retryable: true,
    message: ({ seconds }: { seconds: number }) =>
      `too many wrong join tokens came from this address: try again in ${seconds} s`,
  },
  'joins-too-many': {
    kind: 'unavailable',
    retryable: true,
    message: ({ seconds }: { seconds: number }) => `too many nodes joined from this address: try again in ${seconds} s`,
  },
  'join-failed': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'the manager failed at this: its log says why',
  },
  'renewals-too-many': {
    kind: 'unavailable',
    retryable: true,
    message: ({ nodeId, seconds }: { nodeId: string; seconds: number }) =>
      `node ${nodeId} has had many certificates lately: it gets the next one in ${seconds} s`,
  },
  'cluster-state-empty': {
    kind: 'internal',
    message: () =>
      'the state directory holds no swarm: it was being made when the daemon ended. Run "docker swarm init" again',
  },
  'node-logs-unavailable': {
    kind: 'unavailable',
    retryable: true,
    message: ({ nodeId }: { nodeId: string }) => `node ${nodeId} is not available`,
  },
  'node-logs-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ nodeId, reason }: { nodeId: string; reason: string }) => `node ${nodeId}: ${reason}`,
  },
  'node-logs-too-many': {
    kind: 'unavailable',
    retryable: true,
    message: ({ nodeId, limit }: { nodeId: string; limit: number }) =>
      `node ${nodeId} sends the output of ${limit} tasks already: try again when some readers are done`,
  },
  'session-of-other': {
    kind: 'forbidden',
    message: ({ nodeId, other }: { nodeId: string; other: string }) =>
      `the certificate of this connection is of node ${nodeId}, not of ${other}`,
  },
  /** Swarm's words, and what it means most often: each of the two ends the session of the other. */
  'sessions-too-many': {
    kind: 'unavailable',
    retryable: true,
    message: ({ nodeId }: { nodeId: string }) =>
      `node ${nodeId} exceeded rate limit count of registrations: does another daemon run on a copy of its state directory?`,
  },
  'network-attach-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ why }: { why: string }) =>
      `attaching to network failed, make sure your network options are correct and check manager logs: ${why}`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    manager: CodeOf<typeof managerError>;
  }
}
