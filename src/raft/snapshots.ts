import { assert } from '../base/index.ts';
import type { MemberId, Snapshot } from './entry.ts';
import { isActive } from './leader.ts';
import type { Leading, Member } from './member.ts';
import type { ChunkResponse } from './messages.ts';

/**
 * Asks the shell to send a chunk: read it from the snapshot that it names, add `bytes` and `isLast`, and send it as a message over the bulk
 * connection. Numbers after the last chunk are to be passed over.
 */
export interface ChunkRequest {
  readonly kind: 'chunk';
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: number;
  readonly snapshot: Snapshot;
  readonly number: number;
}

/** The chunks that followers may get now. */
export function requestChunks(member: Member, leading: Leading): ChunkRequest[] {
  const requests: ChunkRequest[] = [];
  for (const [to, { transfer }] of leading.progress) {
    if (transfer === undefined) continue;
    const { snapshot, stored } = transfer;
    const request = (number: number) =>
      requests.push({ kind: 'chunk', from: member.id, to, term: member.term, snapshot, number });
    if (transfer.isDoubted) request(stored);
    transfer.isDoubted = false;
    for (; transfer.sent < stored + member.settings.chunksInFlight; transfer.sent++) request(transfer.sent);
  }
  return requests;
}

/** A follower stored a chunk, or got one that does not follow. */
export function takeChunkResponse(member: Member, leading: Leading, response: ChunkResponse): void {
  const { from, index, next, isGap } = response;
  const transfer = leading.progress.get(from)?.transfer;
  if (transfer === undefined || transfer.snapshot.index !== index) return;
  transfer.patienceTicks = Math.max(member.settings.electionTicks, 2 * transfer.quietTicks);
  transfer.quietTicks = 0;
  transfer.stored = isGap ? next : Math.max(transfer.stored, next);
  if (isGap) transfer.sent = next;
}

/**
 * Sends one chunk again when none was stored for long, and waits twice as long before it does so once more: the line may be slow, and more of
 * them would only fill it. Gives up on followers that are gone, so that others get theirs.
 */
export function tickSnapshots(member: Member, leading: Leading): void {
  for (const [id, progress] of leading.progress) {
    const { transfer } = progress;
    if (transfer === undefined) continue;
    transfer.quietTicks++;
    if (!isActive(member, leading, id)) progress.endSnapshot();
    else if (transfer.quietTicks >= transfer.patienceTicks) {
      transfer.patienceTicks *= 2;
      transfer.isDoubted = true;
    }
  }
}

/**
 * What a snapshot of the state as of this applied entry is to be stored with. Undefined while this member's disk lacks the entry: a crash
 * could leave the snapshot beside entries that others have replaced. Whoever asks tries again after the next `persisted`.
 */
export function snapshotAt({ applied, log, persistence }: Member, index: number): Snapshot | undefined {
  const term = log.termAt(index);
  assert(term !== undefined && index <= applied, 'a snapshot is of an applied state', { index, applied });
  if (index > persistence.durableIndex) return undefined;
  return { index, term, configuration: log.configurationAt(index).configuration };
}

/**
 * Drops entries that a durable snapshot holds. The last `keepEntries` of them stay for followers that are a little behind, and so do those
 * that followers need which are getting an older snapshot right now: they would need the next one as soon as they have this one, again and
 * again. Both only up to `retainedBytes`.
 */
export function dropEntries(member: Member, snapshot: Snapshot, keepEntries: number): void {
  const { leading, log, settings } = member;
  if (snapshot.index <= (member.snapshot?.index ?? 0)) return;
  member.snapshot = snapshot;
  let needed = snapshot.index - keepEntries;
  for (const { transfer } of leading?.progress.values() ?? []) {
    if (transfer !== undefined) needed = Math.min(needed, transfer.snapshot.index);
  }
  let index = snapshot.index;
  for (let bytes = 0; index > Math.max(needed, log.baseIndex); index--) {
    bytes += log.bytesBetween(index - 1, index);
    if (bytes > settings.retainedBytes) break;
  }
  log.dropTo(index);
}
