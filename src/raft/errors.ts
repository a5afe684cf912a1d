import { type CodeOf, defineErrors, formatBytes } from '../base/index.ts';

export const raftError = defineErrors({
  'not-leader': {
    kind: 'unavailable',
    retryable: true,
    message: ({ leader }: { leader?: string | undefined }) =>
      leader === undefined
        ? 'the cluster has no known leader: more than half of the managers must be online'
        : `this manager is not the leader; the leader is ${leader}`,
  },
  'leadership-transferring': {
    kind: 'unavailable',
    retryable: true,
    message: ({ to }: { to: string }) => `leadership is being transferred to ${to}; nothing was changed, try again`,
  },
  'leadership-no-successor': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'no other manager is available to take over leadership',
  },
  'leadership-not-a-voter': {
    kind: 'invalid',
    message: ({ member }: { member: string }) => `${member} cannot become the leader because it is not a voter`,
  },
  'log-backlog': {
    kind: 'unavailable',
    retryable: true,
    message: ({ backlogBytes, limitBytes }: { backlogBytes: number; limitBytes: number }) =>
      `${formatBytes(backlogBytes)} of changes are waiting for a quorum of managers to persist them (the limit is ${formatBytes(limitBytes)}); nothing was changed, try again`,
  },
  'voters-changing': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'another manager membership change is in progress; try again when it is complete',
  },
  'voters-behind': {
    kind: 'unavailable',
    retryable: true,
    message: ({ member, entries }: { member: string; entries: number }) =>
      `${member} is ${entries} entries behind in the Raft log; it can become a voter once it has caught up`,
  },
  'voters-none': { kind: 'invalid', message: () => 'cannot remove the last manager of the cluster' },
  'voters-loses-quorum': {
    kind: 'invalid',
    message: ({ unresponsive, voters }: { unresponsive: string; voters: number }) =>
      `this change would lose quorum: too many of the remaining ${voters} managers are unresponsive (${unresponsive}). Restore or remove them first`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    raft: CodeOf<typeof raftError>;
  }
}
