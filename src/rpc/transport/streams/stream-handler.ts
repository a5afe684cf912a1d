import type { Instant, RucheError } from '../../../base/index.ts';
import type { FrameWriter } from '../framing/frames.ts';
import type { ChannelKind } from '../framing/hello.ts';

/** The local state behind a stream ID: an outgoing call, an incoming call or a message stream. */
export interface StreamHandler {
  /** When `expire` is due, or infinity if there is no deadline. */
  readonly deadline: Instant;
  expire?(): void;
  /** Handles a data frame. Throws if the frame violates the protocol. */
  handleData(flags: number, body: Buffer): void;
  /** Adds send credit that the peer granted. */
  grant?(bytes: number): void;
  /** Called when the peer resets the stream or the connection is lost. The stream ID has already been released. */
  fail(reason: RucheError): void;
}

/** The connection as a stream handler uses it. */
export interface Multiplexer {
  readonly channel: ChannelKind;
  readonly writer: FrameWriter;
  /** Schedules a flush after frames were written or a source was queued. */
  scheduleFlush(): void;
  enqueue(source: ChunkSource): void;
  /** Sends a reset to the peer and releases the stream ID. */
  reset(stream: number, reason: unknown): void;
  /** Like `reset`, but also logs the error as a violation by the peer. */
  rejectStream(stream: number, method: string, reason: RucheError): void;
  /** Announces that a stream carries a message at least this often, so that the connection needs no pings in between. */
  expectDataEvery(stream: number, intervalMs: number): void;
  /** Releases the stream ID after both sides have finished. */
  release(stream: number): void;
}

/** A stream that the send queue polls for chunks. */
export interface ChunkSource {
  /** Writes one chunk and returns its flow control cost in bytes, or 0 if nothing can be sent now. */
  writeChunk(): number;
}
