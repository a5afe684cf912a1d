import { type Member, send } from './member.ts';
import type { ChunkMessage } from './messages.ts';

/** Queues a chunk for the driver to store if it is the next expected one. */
export function handleChunk(member: Member, chunk: ChunkMessage): void {
  const { log, term } = member;
  const { snapshot, number } = chunk;
  if (member.installation?.isRestoring) return;
  if (snapshot.index <= log.committed || log.termAt(snapshot.index) === snapshot.term) {
    // The log already contains everything in the snapshot.
    log.commitTo(snapshot.index);
    member.installation = undefined;
    const match = Math.max(snapshot.index, log.committed);
    member.persistence.defer({ kind: 'append-response', from: member.id, to: chunk.from, term, match });
    return;
  }
  const current = member.installation;
  const isSame = current !== undefined && current.snapshot.index === snapshot.index && current.term === term;
  const installation = isSame ? current : { snapshot, term, next: 0, stored: 0, isRestoring: false };
  if (number !== installation.next) {
    // An earlier chunk or its acknowledgment was lost.
    if (number > installation.next) respond(member, chunk, installation.next, true);
    else if (number < installation.stored) respond(member, chunk, installation.stored, false);
    return;
  }
  installation.next++;
  installation.isRestoring = chunk.isLast;
  member.installation = installation;
  member.chunks.push(chunk);
}

/** Acknowledges a stored chunk. After the last one, the snapshot is durable and restored, and it replaces the log. */
export function handleChunkStored(member: Member, chunk: ChunkMessage): void {
  const { installation, log, persistence } = member;
  const { snapshot, term } = chunk;
  if (installation === undefined || installation.term !== term || installation.snapshot.index !== snapshot.index)
    return;
  if (!chunk.isLast) {
    installation.stored = chunk.number + 1;
    respond(member, chunk, installation.stored, false);
    return;
  }
  member.installation = undefined;
  log.restore(snapshot);
  persistence.restored(snapshot.index);
  member.snapshot = snapshot;
  member.delivered = snapshot.index;
  member.applied = snapshot.index;
  member.unappliedBytes = 0;
  if (member.leader === undefined) return;
  const match = snapshot.index;
  persistence.defer({ kind: 'append-response', from: member.id, to: member.leader, term: member.term, match });
}

function respond(member: Member, chunk: ChunkMessage, next: number, isGap: boolean): void {
  const { id, term } = member;
  // Do not respond to a chunk from an earlier term.
  if (chunk.term !== term) return;
  send(member, { kind: 'chunk-response', from: id, to: chunk.from, term, index: chunk.snapshot.index, next, isGap });
}
