import { deserializeError, withOwnBuffer } from '../../base/index.ts';
import { checkEntry, decodeEntry } from '../../store/index.ts';
import type { CommittedEntry, SnapshotMetadata, StateMachine } from '../replicated-log.ts';
import type { ClientMessage, ServerChannel } from './messages.ts';
import { ChunkReader, ChunkSource } from './snapshot-chunks.ts';

/** Limit on the entry bytes sent to the store and not applied yet, so that a stuck store cannot exhaust memory. */
const MAX_UNAPPLIED_BYTES = 16 * 1024 * 1024;

type Snapshot = Awaited<ReturnType<StateMachine['snapshot']>>;
type StateMachineMessage = Extract<
  ClientMessage,
  { kind: 'applied' | 'restored' | 'snapshot' | 'chunk' | 'end-of-stream' | 'pull' | 'cancel' }
>;

/**
 * A proxy for the store at the other end of the channel. An entry counts as applied once it is sent, because the client
 * processes later responses in order.
 */
export class RemoteStateMachine implements StateMachine {
  readonly #channel: ServerChannel;
  readonly #source: ChunkSource;
  /** The request IDs of local proposals, keyed by their bytes. */
  readonly #requestIds = new Map<Uint8Array, number>();
  #unappliedBytes = 0;
  #wake: () => void = () => undefined;
  #isClosed = false;
  #restoring: PromiseWithResolvers<void> | undefined;
  #stream = 0;
  #pendingSnapshot: { readonly reader: ChunkReader; readonly resolve: (snapshot: Snapshot) => void } | undefined;

  constructor(channel: ServerChannel) {
    this.#channel = channel;
    this.#source = new ChunkSource((chunk) => channel.post(chunk));
  }

  /** Registers a local proposal. The store keeps the bytes until it receives the response. */
  trackProposal(bytes: Uint8Array, requestId: number): void {
    this.#requestIds.set(bytes, requestId);
  }

  /** Returns false if the proposal's entry was already sent to the store, which serves as the response. */
  untrackProposal(bytes: Uint8Array): boolean {
    return this.#requestIds.delete(bytes);
  }

  /** Skips local proposals, which the store has already checked. */
  check(bytes: Uint8Array): void {
    if (!this.#requestIds.has(bytes)) checkEntry(decodeEntry(bytes));
  }

  apply(entries: readonly CommittedEntry[]): void {
    for (const { bytes } of entries) this.#unappliedBytes += bytes.length;
    const sent = entries.map(({ index, term, bytes }) => {
      const requestId = this.#requestIds.get(bytes);
      this.#requestIds.delete(bytes);
      return { index, term, content: requestId ?? withOwnBuffer(bytes) };
    });
    this.#channel.post({ kind: 'apply', entries: sent });
  }

  backpressure(): Promise<void> | undefined {
    if (this.#isClosed || this.#unappliedBytes < MAX_UNAPPLIED_BYTES) return undefined;
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  async restore(metadata: SnapshotMetadata, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const stream = ++this.#stream;
    this.#restoring = Promise.withResolvers<void>();
    this.#source.serve(stream, chunks);
    this.#channel.post({ kind: 'restore', stream, metadata: { index: metadata.index, term: metadata.term } });
    await this.#restoring.promise;
  }

  snapshot(): Promise<Snapshot> {
    const stream = ++this.#stream;
    const reader = new ChunkReader(stream, (control) => this.#channel.post(control));
    return new Promise((resolve) => {
      this.#pendingSnapshot = { reader, resolve };
      this.#channel.post({ kind: 'snapshot-request', stream });
    });
  }

  handleMessage(message: StateMachineMessage): void {
    switch (message.kind) {
      case 'applied':
        this.#unappliedBytes -= message.bytes;
        if (this.#unappliedBytes < MAX_UNAPPLIED_BYTES) this.#wake();
        return;
      case 'restored':
        if (message.error === undefined) this.#restoring?.resolve();
        else this.#restoring?.reject(deserializeError(message.error));
        return;
      case 'snapshot':
        if (message.stream === this.#pendingSnapshot?.reader.stream)
          this.#pendingSnapshot.resolve({ metadata: message.metadata, chunks: this.#pendingSnapshot.reader });
        return;
      case 'chunk':
      case 'end-of-stream':
        this.#pendingSnapshot?.reader.handleMessage(message);
        return;
      default:
        this.#source.handleMessage(message);
    }
  }

  /** Releases backpressure permanently because the store is shutting down. */
  close(): void {
    this.#isClosed = true;
    this.#wake();
  }
}
