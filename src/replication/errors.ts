import { type CodeOf, defineErrors } from '../base/index.ts';

export const replicationError = defineErrors({
  'manager-starting': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'this manager is starting: it does not know the nodes yet',
  },
  'outcome-unknown': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'it is not known whether the change was made: look at the current state before you try again',
  },
  'manager-stopping': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'this manager is stopping, nothing was changed',
  },
  'log-not-shared': {
    kind: 'unavailable',
    retryable: true,
    message: ({ member }: { member: string }) =>
      `${member} does not share the log of the managers, or not any more: nothing was changed`,
  },
  'entry-not-applied': {
    kind: 'internal',
    message: ({ index, term, reason }: { index: number; term: number; reason: string }) =>
      `entry ${index} of the cluster's log (term ${term}) can't be applied: ${reason}. Nothing was changed, and the containers run on. ` +
      'Start the version of Ruche that wrote the entry or a newer one, or restore the state directory from a backup; ' +
      '"docker swarm leave --force" gives this swarm up',
  },
  'request-cancelled': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'the request was cancelled before anything was changed',
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    replication: CodeOf<typeof replicationError>;
  }
}
