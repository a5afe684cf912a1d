import { assert } from '../base/index.ts';
import type { MemberId } from './configuration.ts';
import type { Snapshot } from './entry.ts';
import { isActive } from './leader.ts';
import type { LeaderState, Member } from './member.ts';
import type { ChunkResponse } from './messages.ts';

/**
 * Tells the driver to read a chunk from the given snapshot, add `bytes` and `isLast`, and send it over the bulk
 * connection. The driver ignores numbers past the last chunk.
 */
export interface ChunkRequest {
  readonly kind: 'chunk';
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: number;
  readonly snapshot: Snapshot;
  readonly number: number;
}

/** Returns the chunks that fit in each follower's window. */
export function requestChunks(member: Member, leaderState: LeaderState): ChunkRequest[] {
  const requests: ChunkRequest[] = [];
  for (const [to, { transfer }] of leaderState.progress) {
    if (transfer === undefined) continue;
    const { snapshot, stored } = transfer;
    const request = (number: number) =>
      requests.push({ kind: 'chunk', from: member.id, to, term: member.term, snapshot, number });
    if (transfer.shouldResend) request(stored);
    transfer.shouldResend = false;
    for (; transfer.sent < stored + member.settings.chunksInFlight; transfer.sent++) request(transfer.sent);
  }
  return requests;
}

/** Handles a follower's acknowledgment of a chunk, or its report of a gap. */
export function handleChunkResponse(member: Member, leaderState: LeaderState, response: ChunkResponse): void {
  const { from, index, next, isGap } = response;
  const transfer = leaderState.progress.get(from)?.transfer;
  if (transfer === undefined || transfer.snapshot.index !== index) return;
  transfer.timeoutTicks = Math.max(member.settings.electionTicks, 2 * transfer.elapsedTicks);
  transfer.elapsedTicks = 0;
  transfer.stored = isGap ? next : Math.max(transfer.stored, next);
  if (isGap) transfer.sent = next;
}

/**
 * Resends one chunk when a transfer has stalled, and doubles the timeout, because more retransmissions would only
 * congest a slow link. Abandons transfers to unreachable followers so that others can start.
 */
export function tickSnapshots(member: Member, leaderState: LeaderState): void {
  for (const [id, progress] of leaderState.progress) {
    const { transfer } = progress;
    if (transfer === undefined) continue;
    transfer.elapsedTicks++;
    if (!isActive(member, leaderState, id)) progress.endSnapshot();
    else if (transfer.elapsedTicks >= transfer.timeoutTicks) {
      transfer.timeoutTicks *= 2;
      transfer.shouldResend = true;
    }
  }
}

/**
 * Returns the metadata for a snapshot at this applied index. Returns undefined while the entry is not durable locally,
 * because a crash could leave the snapshot next to entries that have been overwritten elsewhere. The caller retries
 * after the next `persisted`.
 */
export function snapshotAt({ applied, log, persistence }: Member, index: number): Snapshot | undefined {
  const term = log.termAt(index);
  assert(term !== undefined && index <= applied, 'a snapshot must be taken at an applied index', { index, applied });
  if (index > persistence.durableIndex) return undefined;
  return { index, term, configuration: log.configurationAt(index).configuration };
}

/**
 * Discards the entries that a durable snapshot covers. It retains the last `keepEntries` for slow followers, and the
 * entries after any snapshot that is being sent, since that follower would otherwise need one snapshot after another.
 * Both are limited by `retainedBytes`.
 */
export function compactLog(member: Member, snapshot: Snapshot, keepEntries: number): void {
  const { leaderState, log, settings } = member;
  if (snapshot.index <= (member.snapshot?.index ?? 0)) return;
  member.snapshot = snapshot;
  let needed = snapshot.index - keepEntries;
  for (const { transfer } of leaderState?.progress.values() ?? []) {
    if (transfer !== undefined) needed = Math.min(needed, transfer.snapshot.index);
  }
  let index = snapshot.index;
  for (let bytes = 0; index > Math.max(needed, log.baseIndex); index--) {
    bytes += log.bytesBetween(index - 1, index);
    if (bytes > settings.retainedBytes) break;
  }
  log.compactTo(index);
}
