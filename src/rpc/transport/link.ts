export const PEER_CLOSED = 'the other side closed the connection';

/** An ordered, reliable byte stream, over TLS or in memory. */
export interface Link {
  /** Queues the bytes for sending and takes ownership of them. */
  write(bytes: Uint8Array): void;
  /** Bytes that have been written but not yet handed to the network. */
  readonly waitingBytes: number;
  /** Closes the link after all written bytes have been sent. */
  end(): void;
  /** Closes the link immediately and discards unsent bytes. */
  destroy(): void;
  /** Pauses or resumes reading from the network, so that a relay can apply backpressure. */
  setPaused?(isPaused: boolean): void;
  /** Sets the listener. Call it once, in the event loop iteration that created the link. */
  listen(listener: LinkListener): void;
}

export interface LinkListener {
  /** The listener may retain the chunk. */
  readonly data: (chunk: Buffer) => void;
  /** Called once, whichever side closed the link. */
  readonly closed: CloseListener;
}

/** @param isHostAlive Set if the other side's kernel announced the close. It does so when a process exits, but not when its host dies. */
export type CloseListener = (reason: string, isHostAlive: boolean) => void;
