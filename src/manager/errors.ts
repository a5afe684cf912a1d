import { type CodeOf, defineErrors } from '../base/index.ts';
import { quoteCommand } from '../model/index.ts';

export const managerError = defineErrors({
  'session-duplicate-node': {
    kind: 'unavailable',
    retryable: true,
    message: ({ nodeId }: { nodeId: string }) =>
      `node ${nodeId} already has a session with another manager. If the host just restarted, this resolves itself; if it is a clone of another node, run ${quoteCommand({ Kind: 'leave-cluster', IsForced: true })} on it and join it again`,
  },
  'join-token-invalid': {
    kind: 'invalid',
    rpc: 'InvalidArgument',
    message: () => 'A valid join token is necessary to join this cluster',
  },
  'join-probe-impossible': {
    kind: 'unavailable',
    message: () =>
      'the cluster is encrypted, but this manager cannot test the WireGuard ports with this node; check the data path address, or join through another manager',
  },
  'join-mtu-too-low': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `this node cannot join the encrypted cluster: ${reason}`,
  },
  'join-listen-failed': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) =>
      `cannot join as a manager because this node cannot accept connections from other nodes: ${reason}. Specify another address with --listen-addr`,
  },
  'join-attempts-too-many': {
    kind: 'unavailable',
    retryable: true,
    message: ({ seconds }: { seconds: number }) =>
      `too many invalid join tokens from this address; try again in ${seconds} s`,
  },
  'joins-too-many': {
    kind: 'unavailable',
    retryable: true,
    message: ({ seconds }: { seconds: number }) =>
      `too many nodes have joined from this address; try again in ${seconds} s`,
  },
  'join-failed': {
    kind: 'unavailable',
    retryable: true,
    message: () => "the manager failed to process the join request; check the manager's logs",
  },
  'renewals-too-many': {
    kind: 'unavailable',
    retryable: true,
    message: ({ nodeId, seconds }: { nodeId: string; seconds: number }) =>
      `node ${nodeId} exceeded the rate limit for certificate renewals; try again in ${seconds} s`,
  },
  'cluster-state-empty': {
    kind: 'internal',
    message: () =>
      `the state directory contains no swarm because the daemon exited during initialization. Run ${quoteCommand({ Kind: 'create-cluster' })} again`,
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
      `node ${nodeId} is already streaming the logs of ${limit} tasks; try again when other log readers have finished`,
  },
  'session-node-mismatch': {
    kind: 'forbidden',
    message: ({ nodeId, other }: { nodeId: string; other: string }) =>
      `the certificate of this connection belongs to node ${nodeId}, not to ${other}`,
  },
  /** SwarmKit's message, followed by the most common cause: two daemons that share one identity. */
  'sessions-too-many': {
    kind: 'unavailable',
    retryable: true,
    message: ({ nodeId }: { nodeId: string }) =>
      `node ${nodeId} exceeded rate limit count of registrations: is another daemon running with a copy of its state directory?`,
  },
  'network-attach-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) =>
      `attaching to network failed, make sure your network options are correct and check manager logs: ${reason}`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    manager: CodeOf<typeof managerError>;
  }
}
