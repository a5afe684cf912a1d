import type { Snapshot } from './entry.ts';
import { type Member, send } from './member.ts';
import type { ChunkMessage } from './messages.ts';

/** A snapshot that arrives from a leader. Another leader's chunks may be cut elsewhere, so each term begins anew. */
export interface Installation {
  readonly snapshot: Snapshot;
  readonly term: number;
  /** The number of the chunk that is wanted next. */
  next: number;
  /** Chunks below this number are durable. */
  stored: number;
  /** The last chunk is here: the state machine is being replaced, and nothing is applied until that is done. */
  isRestoring: boolean;
}

/** Takes a chunk that fits, for the shell to store. */
export function takeChunk(member: Member, chunk: ChunkMessage): void {
  const { log, term } = member;
  const { snapshot, number } = chunk;
  if (member.installation?.isRestoring) return;
  if (snapshot.index <= log.committed || log.termAt(snapshot.index) === snapshot.term) {
    // The log has it all by now.
    log.commitTo(snapshot.index);
    member.installation = undefined;
    const match = Math.max(snapshot.index, log.committed);
    member.persistence.defer({ kind: 'append-response', from: member.id, to: chunk.from, term, match });
    return;
  }
  const known = member.installation;
  const isSame = known !== undefined && known.snapshot.index === snapshot.index && known.term === term;
  const installation = isSame ? known : { snapshot, term, next: 0, stored: 0, isRestoring: false };
  if (number !== installation.next) {
    // Something before it was lost, or the answer to it.
    if (number > installation.next) respond(member, chunk, installation.next, true);
    else if (number < installation.stored) respond(member, chunk, installation.stored, false);
    return;
  }
  installation.next++;
  installation.isRestoring = chunk.isLast;
  member.installation = installation;
  member.chunks.push(chunk);
}

/** The shell stored a chunk. After the last one the snapshot is durable and the state machine holds it: the log begins anew behind it. */
export function storedChunk(member: Member, chunk: ChunkMessage): void {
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
  // A leader of another term does not know the chunk.
  if (chunk.term !== term) return;
  send(member, { kind: 'chunk-response', from: id, to: chunk.from, term, index: chunk.snapshot.index, next, isGap });
}
