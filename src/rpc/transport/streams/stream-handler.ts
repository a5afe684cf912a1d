import type { Instant, RucheError } from '../../../base/index.ts';
import type { FrameWriter } from '../framing/frames.ts';

/** What stands behind a stream number at one side: a call that was made, one that is served, or a stream of messages. */
export interface Party {
  /** When `expire` is due; never for what has no deadline. */
  readonly deadline: Instant;
  expire?(): void;
  /** A frame of data. Throws what the other side must not send. */
  take(flags: number, body: Buffer): void;
  /** The other side has room for so many bytes more. */
  grant?(bytes: number): void;
  /** The other side gave it up, or the connection is lost. The number is free already. */
  fail(why: RucheError): void;
}

/** What a party needs of its connection. */
export interface Carrier {
  readonly writer: FrameWriter;
  /** Frames stand in the writer, or a source has something to send: soon they go. */
  wake(): void;
  enqueue(source: Source): void;
  /** Tells the other side that the stream is given up, and frees its number. */
  reset(stream: number, why: unknown): void;
  /** As `reset`, for what the other side did wrong: it is noted. */
  refuse(stream: number, method: string, why: RucheError): void;
  /** Both sides have said all. */
  release(stream: number): void;
}

/** Something that sends pieces when it is its turn. */
export interface Source {
  /** Writes one piece and gives what it cost in bytes; 0 when there is nothing that may go now. */
  writePiece(): number;
}
