import { RucheError } from '../../../base/index.ts';
import type { Assignments, Fence, RecordGroup } from '../../../rpc/index.ts';
import { type AssignmentContent, splitChunk, splitIntoChunks } from './chunks.ts';

interface Transfer {
  readonly kind: Assignments['kind'];
  readonly fence: Fence;
  readonly appliesTo: Fence | undefined;
  readonly set: number | undefined;
  readonly keptRecords?: readonly RecordGroup[];
  readonly chunks: AssignmentContent[];
  sent: number;
}

/** Sends one set of assignments to an agent in chunks, so that a large set blocks neither side. */
export class AssignmentQueue {
  readonly #send: (assignments: Assignments) => void;
  readonly #maxChunkTasks: number | undefined;
  #transfer: Transfer | undefined;

  /** `send` may throw `message-too-large`. `maxChunkTasks` is the maximum number of tasks per message. */
  constructor(send: (assignments: Assignments) => void, maxChunkTasks?: number) {
    this.#send = send;
    this.#maxChunkTasks = maxChunkTasks;
  }

  get isEmpty(): boolean {
    return this.#transfer === undefined;
  }

  /**
   * Starts sending a complete set, replacing any transfer in progress. The first chunk is sent immediately. `set` is
   * the set's sequence number within the session, and `keptRecords` are the groups for which it has only changes.
   */
  sendComplete(content: AssignmentContent, fence: Fence, set: number, keptRecords: readonly RecordGroup[] = []): void {
    const chunks = splitIntoChunks(content, this.#maxChunkTasks);
    this.#transfer = { kind: 'complete', fence, appliesTo: undefined, set, keptRecords, chunks, sent: 0 };
    this.sendNext();
  }

  /** Sends the first chunk of an incremental update. The previous transfer must have finished. */
  sendIncrement(content: AssignmentContent, fence: Fence, appliesTo: Fence): void {
    const chunks = splitIntoChunks(content, this.#maxChunkTasks);
    this.#transfer = { kind: 'incremental', fence, appliesTo, set: undefined, chunks, sent: 0 };
    this.sendNext();
  }

  /** Sends the next chunk, if any. An oversized chunk is split, and the error is rethrown if that is impossible. */
  sendNext(): void {
    const transfer = this.#transfer;
    if (transfer === undefined) return;
    for (let chunk = transfer.chunks.shift(); chunk !== undefined; chunk = transfer.chunks.shift()) {
      try {
        this.#send(buildMessage(transfer, chunk));
        transfer.sent += 1;
        if (transfer.chunks.length === 0) this.#transfer = undefined;
        return;
      } catch (error) {
        const halves = isTooLarge(error) ? splitChunk(chunk) : undefined;
        if (halves === undefined) throw error;
        transfer.chunks.unshift(...halves);
      }
    }
  }
}

function buildMessage(
  { kind, fence, appliesTo, set, keptRecords = [], chunks, sent }: Transfer,
  content: AssignmentContent,
): Assignments {
  const isLast = chunks.length === 0;
  if (kind === 'complete') {
    const isSingleChunk = isLast && sent === 0;
    const number = set === undefined ? {} : { set };
    const position = isSingleChunk ? {} : { chunk: { number: sent + 1, isLast } };
    const kept = isLast && keptRecords.length > 0 ? { keptRecords } : {};
    return { ...content, kind, fence, ...number, ...position, ...kept };
  }
  // Only the last chunk advances the fence, because an agent that has only part of a change has not reached it.
  const chunkFence = isLast || appliesTo === undefined ? fence : appliesTo;
  return { ...content, kind, fence: chunkFence, ...(appliesTo === undefined ? {} : { appliesTo }) };
}

function isTooLarge(error: unknown): boolean {
  return error instanceof RucheError && error.code === 'message-too-large';
}
