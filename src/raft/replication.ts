import type { MemberId } from './configuration.ts';
import type { Entry } from './entry.ts';
import { isActive } from './leader.ts';
import { type LeaderState, type Member, send } from './member.ts';
import type { AppendRejection } from './messages.ts';
import type { Progress } from './progress.ts';

const NO_ENTRIES: readonly Entry[] = [];

/**
 * Sends each follower its missing entries, as far as its window allows. It is called once per `takeEffects`, so that
 * proposals are batched. With `delayCommitNotice`, no message is sent only to update the commit index. Returns whether
 * a follower's commit notice was delayed.
 */
export function sendAppends(member: Member, leaderState: LeaderState, delayCommitNotice = false): boolean {
  let isCommitNoticeDelayed = false;
  for (const [to, progress] of leaderState.progress) {
    while (maybeSendAppend(member, leaderState, { to, progress, delayCommitNotice })) {
      // Keep sending until the window is full.
    }
    isCommitNoticeDelayed ||=
      delayCommitNotice && progress.state === 'replicate' && needsCommitNotice(member, progress);
    if (leaderState.removing.size > 0) maybeStopTracking(member, leaderState, to, progress);
  }
  return isCommitNoticeDelayed;
}

/** Returns whether a follower was sent entries that have since been committed, but not the new commit index. */
function needsCommitNotice({ log }: Member, { next, sentCommit }: Progress): boolean {
  return log.committed > sentCommit && sentCommit < next - 1;
}

interface Recipient {
  readonly to: MemberId;
  readonly progress: Progress;
  readonly delayCommitNotice: boolean;
}

/** Sends at most one append. Returns whether there may be more to send. */
function maybeSendAppend(
  member: Member,
  leaderState: LeaderState,
  { to, progress, delayCommitNotice }: Recipient,
): boolean {
  const { id, log, settings, term } = member;
  const isProbe = progress.state === 'probe';
  if (progress.state === 'snapshot' || (isProbe && progress.isProbeSent && !progress.isLossSuspected)) return false;
  const previousIndex = progress.next - 1;
  const previousTerm = log.termAt(previousIndex);
  if (previousTerm === undefined) {
    maybeStartSnapshot(member, leaderState, to, progress);
    return false;
  }
  const canSendEntries = isProbe ? !progress.isProbeSent : !progress.inFlight.isFull;
  const entries =
    canSendEntries && progress.next <= log.lastIndex
      ? log.slice(progress.next, log.lastIndex, settings.appendBytes)
      : NO_ENTRIES;
  const lastIndex = previousIndex + entries.length;
  const isCommitNotice = !delayCommitNotice && needsCommitNotice(member, progress);
  const isLossCheck = progress.isLossSuspected && progress.match < previousIndex;
  if (entries.length === 0 && !isProbe && !isCommitNotice && !isLossCheck) return false;
  const needsResponse = isProbe || isLossCheck || entries.length > 0;
  const commit = log.committed;
  send(member, { kind: 'append', from: id, to, term, previousIndex, previousTerm, entries, commit, needsResponse });
  progress.sentCommit = Math.min(log.committed, lastIndex);
  progress.isLossSuspected = false;
  if (isProbe) progress.isProbeSent = true;
  else if (entries.length > 0) progress.sentEntries(lastIndex, totalBytes(entries));
  return !isProbe && entries.length > 0;
}

function totalBytes(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entry.bytes.length;
  return bytes;
}

/** Starts a snapshot transfer to a follower that needs compacted entries. The chunks are sent by snapshots.ts. */
function maybeStartSnapshot(member: Member, leaderState: LeaderState, to: MemberId, progress: Progress): void {
  if (member.snapshot === undefined || leaderState.removing.has(to) || !isActive(member, leaderState, to)) return;
  let activeTransfers = 0;
  for (const other of leaderState.progress.values()) if (other.state === 'snapshot') activeTransfers++;
  if (activeTransfers < member.settings.snapshotsInFlight)
    progress.startSnapshot(member.snapshot, member.settings.electionTicks);
}

/** Stops tracking a removed member once its removal is committed and it has been notified or is unreachable. */
function maybeStopTracking(member: Member, leaderState: LeaderState, to: MemberId, progress: Progress): void {
  const removedAt = leaderState.removing.get(to);
  if (removedAt === undefined || member.log.committed < removedAt) return;
  const isNotified = progress.match >= removedAt && progress.sentCommit >= removedAt;
  if (!isNotified && isActive(member, leaderState, to)) return;
  leaderState.progress.delete(to);
  leaderState.removing.delete(to);
}

/** Records that a follower has the leader's log up to `match`. Returns whether the commit index may advance. */
export function handleAppendResponse({ log }: Member, progress: Progress, match: number): boolean {
  const { transfer } = progress;
  // End the transfer if the snapshot is installed or the follower can now catch up from the log. If the log was
  // compacted further in the meantime, another snapshot follows.
  if (transfer !== undefined && match >= Math.min(transfer.snapshot.index, log.baseIndex)) progress.endSnapshot();
  return progress.accept(match);
}

/** Moves the next index back to where the logs may match. Each rejection skips a whole term of either log. */
export function handleAppendRejection({ log }: Member, progress: Progress, rejection: AppendRejection): void {
  const { previousIndex, hintIndex, hintTerm } = rejection;
  progress.reject(previousIndex, log.findConflictByTerm(hintIndex, hintTerm).index);
}
