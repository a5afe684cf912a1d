import { type CodeOf, defineErrors } from '../base/index.ts';

/** Docker's wording, which clients match. */
export const NO_LEADER_MESSAGE =
  "The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online.";

export const storeError = defineErrors({
  'transaction-too-large': {
    kind: 'invalid',
    message: ({ size, limit }: { size: string; limit: string }) =>
      `the transaction is too large: ${size} exceeds the limit of ${limit}`,
  },
  'manager-memory-full': {
    kind: 'conflict',
    message: ({ manager, percent }: { manager: string; percent: number }) =>
      `cannot add a config or secret, because manager ${manager} uses ${percent}% of the memory that its daemon may use: give the machine more memory, or remove unused services, configs and secrets and wait a minute`,
  },
  'feature-unavailable': {
    kind: 'conflict',
    message: ({ feature, release, remedy }: { feature: string; release: string; remedy: string }) =>
      `${feature} is not available until the whole cluster uses Ruche ${release} or later: ${remedy}`,
  },
  'entry-version': {
    kind: 'internal',
    message: ({ version, supported }: { version: number; supported: number }) =>
      `the Raft log contains an entry in format ${version}, but this version of Ruche supports format ${supported}. Run the newer version of Ruche`,
  },
  'entry-corrupt': {
    kind: 'internal',
    message: ({ problem }: { problem: string }) => `failed to decode a Raft log entry: ${problem}`,
  },
  'entry-inapplicable': {
    kind: 'internal',
    message: ({ problem }: { problem: string }) =>
      `the change cannot be applied to the cluster state (${problem}), so nothing was changed. This is a bug in Ruche: please report it with the daemon log`,
  },
  'snapshot-version': {
    kind: 'internal',
    message: ({ version, supported }: { version: number; supported: number }) =>
      `the snapshot is in format ${version}, but this version of Ruche supports format ${supported}. Run the newer version of Ruche`,
  },
  'snapshot-corrupt': {
    kind: 'internal',
    message: ({ problem }: { problem: string }) => `failed to decode the snapshot: ${problem}`,
  },
  'no-leader': {
    kind: 'internal',
    rpc: 'Unknown',
    retryable: true,
    message: ({ message }: { message?: string }) => message ?? NO_LEADER_MESSAGE,
  },
  'concurrent-update': {
    kind: 'unavailable',
    retryable: true,
    message: ({ object }: { object: string }) =>
      `${object} was repeatedly modified by concurrent updates during this request, try again`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    store: CodeOf<typeof storeError>;
  }
}
