/** The reason for a close that the other side's kernel announced. It does so when a process exits, but not when its host dies. */
export const PEER_CLOSED = 'the other side closed the connection';

/** Reports whether the reason for the end of a connection shows that the other side's host was still running. */
export function wasClosedByPeer(reason: string): boolean {
  return reason.includes(PEER_CLOSED);
}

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
  readonly closed: (reason: string) => void;
}
