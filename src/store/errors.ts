import { type CodeOf, defineErrors } from '../base/index.ts';

export const storeError = defineErrors({
  'transaction-too-large': {
    kind: 'invalid',
    message: ({ size, limit }: { size: string; limit: string }) =>
      `the change is too large to be made at once: ${size}, at most ${limit}`,
  },
  'entry-version': {
    kind: 'internal',
    message: ({ version, known }: { version: number; known: number }) =>
      `the log holds an entry of format ${version}; this version of Ruche reads format ${known}. Start the newer version`,
  },
  'entry-damaged': {
    kind: 'internal',
    message: ({ problem }: { problem: string }) => `an entry of the log can't be read: ${problem}`,
  },
  'entry-inapplicable': {
    kind: 'internal',
    message: ({ problem }: { problem: string }) =>
      `the change can't be kept in the cluster state (${problem}); nothing was changed. This is a fault of Ruche's: please report it with the daemon's log`,
  },
  'snapshot-version': {
    kind: 'internal',
    message: ({ version, known }: { version: number; known: number }) =>
      `the snapshot has format ${version}; this version of Ruche reads format ${known}. Start the newer version`,
  },
  'snapshot-damaged': {
    kind: 'internal',
    message: ({ problem }: { problem: string }) => `the snapshot can't be read: ${problem}`,
  },
  'no-leader': {
    kind: 'internal',
    rpc: 'Unknown',
    retryable: true,
    message: () =>
      "The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online.",
  },
  'changed-meanwhile': {
    kind: 'unavailable',
    retryable: true,
    message: ({ object }: { object: string }) =>
      `${object} was changed by somebody else again and again while this call was served, try again`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    store: CodeOf<typeof storeError>;
  }
}
