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
