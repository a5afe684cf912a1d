import { isMember, type MemberId, membersOf } from './configuration.ts';
import type { Entry, EntryKind } from './entry.ts';
import { type LeaderState, type Member, send } from './member.ts';
import { Progress } from './progress.ts';
import { ReadRounds } from './reads.ts';

const NO_BYTES = new Uint8Array(0);

/** Makes a candidate the leader and appends the no-op entry that starts its term. */
export function becomeLeader(member: Member): void {
  const { id, log } = member;
  const leaderState: LeaderState = {
    startIndex: log.lastIndex + 1,
    progress: new Map(),
    removing: new Map(),
    rounds: new ReadRounds(),
    heartbeatInTicks: 0,
    uncommittedBytes: log.bytesBetween(log.committed, log.lastIndex),
    transfer: undefined,
  };
  member.role = 'leader';
  member.leader = id;
  member.leaderState = leaderState;
  member.votes.clear();
  member.reads.markUnsent();
  trackMembers(member, leaderState);
  const { lastLeader } = member;
  const formerLeaderProgress = lastLeader && leaderState.progress.get(lastLeader.id);
  if (formerLeaderProgress !== undefined) formerLeaderProgress.inactiveTicks = lastLeader?.elapsedTicks ?? 0;
  member.lastLeader = undefined;
  // Entries of earlier terms commit together with this one, never by counting replicas (Raft paper, 5.4.2).
  appendEntry(member, leaderState, 'no-op', NO_BYTES);
}

/** Appends an entry in the current term. It is sent with the next effects, batched with the other new entries. */
export function appendEntry(member: Member, leaderState: LeaderState, kind: EntryKind, bytes: Uint8Array): Entry {
  const entry: Entry = { index: member.log.lastIndex + 1, term: member.term, kind, bytes };
  member.log.append(entry);
  leaderState.uncommittedBytes += bytes.length;
  if (kind === 'configuration') trackMembers(member, leaderState);
  return entry;
}

/**
 * Updates the progress map to match the current configuration. A removed member is tracked until it learns of its
 * removal, so that it stops requesting votes.
 */
function trackMembers({ id, log, settings }: Member, { progress, removing }: LeaderState): void {
  for (const other of membersOf(log.configuration)) {
    // A member that was removed and rejoins may have an empty log, so its progress starts over.
    const isNew = removing.delete(other) || !progress.has(other);
    if (other !== id && isNew) progress.set(other, new Progress(log.lastIndex + 1, settings));
  }
  for (const other of progress.keys()) {
    if (!isMember(log.configuration, other) && !removing.has(other)) removing.set(other, log.configurationIndex);
  }
}

/** Returns whether the leader has received a message from the member within the election timeout. */
export function isActive({ id, settings }: Member, { progress }: LeaderState, other: MemberId): boolean {
  return other === id || (progress.get(other)?.inactiveTicks ?? settings.electionTicks) < settings.electionTicks;
}

export function sendHeartbeats(member: Member, leaderState: LeaderState): void {
  const { id, log, settings, term } = member;
  leaderState.heartbeatInTicks = settings.heartbeatTicks;
  for (const [to, { match }] of leaderState.progress) {
    const commit = Math.min(match, log.committed);
    send(member, { kind: 'heartbeat', from: id, to, term, commit, round: leaderState.rounds.number });
  }
}
