import { isMember, membersOf } from './configuration.ts';
import type { Entry, EntryKind, MemberId } from './entry.ts';
import { type Leading, type Member, send } from './member.ts';
import { Progress } from './progress.ts';
import { ReadRounds } from './reads.ts';

const NO_BYTES = new Uint8Array(0);

export function startLeading(member: Member): void {
  const { id, log } = member;
  const leading: Leading = {
    startIndex: log.lastIndex + 1,
    progress: new Map(),
    leaving: new Map(),
    rounds: new ReadRounds(),
    heartbeatInTicks: 0,
    uncommittedBytes: log.bytesBetween(log.committed, log.lastIndex),
    transfer: undefined,
  };
  member.role = 'leader';
  member.leader = id;
  member.leading = leading;
  member.votes.clear();
  member.reads.forgetAsked();
  trackMembers(member, leading);
  const { lastLeader } = member;
  const before = lastLeader && leading.progress.get(lastLeader.id);
  if (before !== undefined) before.quietTicks = lastLeader?.quietTicks ?? 0;
  member.lastLeader = undefined;
  // Entries of earlier terms commit with this one, never by counting who has them (Raft, 5.4.2).
  appendEntry(member, leading, 'no-op', NO_BYTES);
}

/** Appends an entry of this term. It goes out with the next effects, together with all others of the same turn. */
export function appendEntry(member: Member, leading: Leading, kind: EntryKind, bytes: Uint8Array): Entry {
  const entry: Entry = { index: member.log.lastIndex + 1, term: member.term, kind, bytes };
  member.log.append(entry);
  leading.uncommittedBytes += bytes.length;
  if (kind === 'configuration') trackMembers(member, leading);
  return entry;
}

/** Follows the configuration in force. Who was left out is tracked until it knows that, so that it stops asking for votes. */
function trackMembers({ id, log, settings }: Member, { progress, leaving }: Leading): void {
  for (const other of membersOf(log.configuration)) {
    // Who was removed and joins again may do so without its log.
    const isNew = leaving.delete(other) || !progress.has(other);
    if (other !== id && isNew) progress.set(other, new Progress(log.lastIndex + 1, settings));
  }
  for (const other of progress.keys()) {
    if (!isMember(log.configuration, other) && !leaving.has(other)) leaving.set(other, log.configurationIndex);
  }
}

/** Whether a member was heard of lately. */
export function isActive({ id, settings }: Member, { progress }: Leading, other: MemberId): boolean {
  return other === id || (progress.get(other)?.quietTicks ?? settings.electionTicks) < settings.electionTicks;
}

export function sendHeartbeats(member: Member, leading: Leading): void {
  const { id, log, settings, term } = member;
  leading.heartbeatInTicks = settings.heartbeatTicks;
  for (const [to, { match }] of leading.progress) {
    const commit = Math.min(match, log.committed);
    send(member, { kind: 'heartbeat', from: id, to, term, commit, round: leading.rounds.number });
  }
}
