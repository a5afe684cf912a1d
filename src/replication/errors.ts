import { type CodeOf, defineErrors } from '../base/index.ts';
import { quoteCommand } from '../model/index.ts';

export const replicationError = defineErrors({
  'manager-starting': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'this manager is starting and has not loaded the node list yet',
  },
  'outcome-unknown': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'the outcome of the change is unknown; check the current state before you try again',
  },
  'manager-stopping': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'this manager is stopping; nothing was changed',
  },
  'not-raft-member': {
    kind: 'unavailable',
    retryable: true,
    message: ({ member }: { member: string }) => `${member} is not a member of the Raft cluster; nothing was changed`,
  },
  'entry-not-applied': {
    kind: 'internal',
    message: ({ index, term, reason }: { index: number; term: number; reason: string }) =>
      `failed to apply Raft log entry ${index} (term ${term}): ${reason}. Nothing was changed, and containers keep running. ` +
      'Start the version of Ruche that wrote the entry or a newer one, or restore the state directory from a backup. ' +
      `To abandon this swarm, run ${quoteCommand({ Kind: 'leave-cluster', IsForced: true })}`,
  },
  'request-canceled': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'the request was canceled before anything was changed',
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    replication: CodeOf<typeof replicationError>;
  }
}
