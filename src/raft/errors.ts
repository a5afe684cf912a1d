import { type CodeOf, defineErrors } from '../base/index.ts';

export const raftError = defineErrors({
  'not-leader': {
    kind: 'unavailable',
    retryable: true,
    message: ({ leader }: { leader?: string | undefined }) =>
      leader === undefined
        ? 'this manager knows of no leader: more than half of the managers must be online'
        : `this manager does not lead the cluster, ${leader} does`,
  },
  'leadership-moving': {
    kind: 'unavailable',
    retryable: true,
    message: ({ to }: { to: string }) =>
      `the lead of the cluster is going over to ${to}, nothing was changed: try again`,
  },
  'leadership-no-successor': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'no other manager can take the lead of the cluster now',
  },
  'leadership-not-a-voter': {
    kind: 'invalid',
    message: ({ member }: { member: string }) => `${member} is not among the managers that can lead the cluster`,
  },
  'log-backlog': {
    kind: 'unavailable',
    retryable: true,
    message: ({ backlogBytes, limitBytes }: { backlogBytes: number; limitBytes: number }) =>
      `${backlogBytes} bytes of changes wait for a majority of the managers to write them down (the limit is ${limitBytes}): nothing was changed, try again`,
  },
  'voters-changing': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'another change of the managers is under way: try again when it is done',
  },
  'voters-behind': {
    kind: 'unavailable',
    retryable: true,
    message: ({ member, entries }: { member: string; entries: number }) =>
      `${member} lacks ${entries} entries of the cluster's log: it can be a manager when it has caught up`,
  },
  'voters-none': { kind: 'invalid', message: () => 'the last manager of a cluster can not be removed from it' },
  'voters-loses-quorum': {
    kind: 'invalid',
    message: ({ silent, voters }: { silent: string; voters: number }) =>
      `of the ${voters} managers that would be left too many are silent (${silent}): the cluster could not change anything any more. Bring them back or remove them first`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    raft: CodeOf<typeof raftError>;
  }
}
