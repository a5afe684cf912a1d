import type { Entry, MemberId } from './entry.ts';
import { isActive } from './leader.ts';
import { type Leading, type Member, send } from './member.ts';
import type { AppendRejection } from './messages.ts';
import type { Progress } from './progress.ts';

const NO_ENTRIES: readonly Entry[] = [];

/**
 * Sends every follower what it lacks, as far as its window allows. Called once a turn: proposals that came together go together. With
 * `holdsNews` what is committed alone is no reason for a message. Returns whether a follower is left without that news.
 */
export function sendAppends(member: Member, leading: Leading, holdsNews = false): boolean {
  let isNewsHeld = false;
  for (const [to, progress] of leading.progress) {
    while (sendNext(member, leading, { to, progress, holdsNews })) {
      // As many messages as the window takes.
    }
    isNewsHeld ||= holdsNews && progress.state === 'replicate' && lacksNews(member, progress);
    if (leading.leaving.size > 0) letGo(member, leading, to, progress);
  }
  return isNewsHeld;
}

/** Whether a follower was sent entries that are committed, and does not know that they are. */
function lacksNews({ log }: Member, { next, sentCommit }: Progress): boolean {
  return log.committed > sentCommit && sentCommit < next - 1;
}

interface Recipient {
  readonly to: MemberId;
  readonly progress: Progress;
  readonly holdsNews: boolean;
}

/** Returns whether there may be more to send. */
function sendNext(member: Member, leading: Leading, { to, progress, holdsNews }: Recipient): boolean {
  const { id, log, settings, term } = member;
  const isProbe = progress.state === 'probe';
  if (progress.state === 'snapshot' || (isProbe && progress.isAsked && !progress.isDoubted)) return false;
  const previousIndex = progress.next - 1;
  const previousTerm = log.termAt(previousIndex);
  if (previousTerm === undefined) {
    offerSnapshot(member, leading, to, progress);
    return false;
  }
  const mayCarry = isProbe ? !progress.isAsked : !progress.inFlight.isFull;
  const entries =
    mayCarry && progress.next <= log.lastIndex
      ? log.slice(progress.next, log.lastIndex, settings.appendBytes)
      : NO_ENTRIES;
  const lastIndex = previousIndex + entries.length;
  const isCommitNews = !holdsNews && lacksNews(member, progress);
  const isDoubt = progress.isDoubted && progress.match < previousIndex;
  if (entries.length === 0 && !isProbe && !isCommitNews && !isDoubt) return false;
  const wantsAnswer = isProbe || isDoubt || entries.length > 0;
  const commit = log.committed;
  send(member, { kind: 'append', from: id, to, term, previousIndex, previousTerm, entries, commit, wantsAnswer });
  progress.sentCommit = Math.min(log.committed, lastIndex);
  progress.isDoubted = false;
  if (isProbe) progress.isAsked = true;
  else if (entries.length > 0) progress.sentEntries(lastIndex, bytesOf(entries));
  return !isProbe && entries.length > 0;
}

function bytesOf(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entry.bytes.length;
  return bytes;
}

/** The log does not reach back to what this follower lacks. The rest of `snapshot` happens in snapshots.ts, chunk by chunk. */
function offerSnapshot(member: Member, leading: Leading, to: MemberId, progress: Progress): void {
  if (member.snapshot === undefined || leading.leaving.has(to) || !isActive(member, leading, to)) return;
  let underWay = 0;
  for (const other of leading.progress.values()) if (other.state === 'snapshot') underWay++;
  if (underWay < member.settings.snapshotsInFlight)
    progress.startSnapshot(member.snapshot, member.settings.electionTicks);
}

/** Forgets a member that was left out, once it was told that this is committed, or can't be told. */
function letGo(member: Member, leading: Leading, to: MemberId, progress: Progress): void {
  const removedAt = leading.leaving.get(to);
  if (removedAt === undefined || member.log.committed < removedAt) return;
  const isTold = progress.match >= removedAt && progress.sentCommit >= removedAt;
  if (!isTold && isActive(member, leading, to)) return;
  leading.progress.delete(to);
  leading.leaving.delete(to);
}

/** A follower holds the leader's log up to `match`. Returns whether that may commit something. */
export function takeAccepted({ log }: Member, progress: Progress, match: number): boolean {
  const { transfer } = progress;
  // The snapshot is in place, or the log has what the follower lacks, wherever it got the rest from. Where the log was shortened too far in
  // the meantime the next snapshot follows.
  if (transfer !== undefined && match >= Math.min(transfer.snapshot.index, log.baseIndex)) progress.endSnapshot();
  return progress.accept(match);
}

/** Goes back to where the logs may agree: each answer skips a whole term of the follower's log, or of this one. */
export function takeRejected({ log }: Member, progress: Progress, rejection: AppendRejection): void {
  const { previousIndex, hintIndex, hintTerm } = rejection;
  progress.reject(previousIndex, log.lastWithin(hintIndex, hintTerm).index);
}
