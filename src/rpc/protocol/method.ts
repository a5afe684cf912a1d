import type { NodeId } from '../../model/index.ts';
import type { Lane } from '../transport/framing/hello.ts';
import type { ShownCertificate } from '../transport/peers/network.ts';
import type { StreamLimits } from '../transport/streams/message-stream.ts';
import type { Codec } from './codec.ts';

/**
 * What the other side of a connection is, asked anew for each call:
 * - `manager`, `worker`: what the store says of its node now
 * - `removed`: a node of this cluster once; its certificate is good, but nobody knows it any more
 * - `expired`: its certificate was good and has run out, or is a manager's and has not begun
 * - `stranger`: it has no certificate
 */
export type Caller = 'manager' | 'worker' | 'removed' | 'expired' | 'stranger';

interface Common {
  /** ASCII, at most 64 characters: it goes with each call. */
  readonly name: string;
  readonly callers: readonly Caller[];
  readonly lane: Lane;
  /** What one connection may have open at once. */
  readonly mostOpen: number;
}

/** A question and an answer, each in one frame: 64 KiB. What may be larger is a stream. */
export interface CallMethod<Request, Answer> extends Common {
  readonly kind: 'call';
  readonly request: Codec<Request>;
  readonly answer: Codec<Answer>;
  /** Unless the caller gives another. */
  readonly timeoutMs: number;
}

/** Messages both ways: `up` from who opened it, `down` to them. */
export interface StreamMethod<Request, Up, Down> extends Common {
  readonly kind: 'stream';
  readonly request: Codec<Request>;
  readonly up: Codec<Up>;
  readonly down: Codec<Down>;
  readonly limits: StreamLimits;
}

export type Method = CallMethod<unknown, unknown> | StreamMethod<unknown, unknown, unknown>;

/** Declares a unary method. Its request and response types are inferred from its codecs. */
export function callMethod<Request, Answer>(
  method: Omit<CallMethod<Request, Answer>, 'kind'>,
): CallMethod<Request, Answer> {
  return { kind: 'call', ...method };
}

/** Declares a streaming method. Its message types are inferred from its codecs. */
export function streamMethod<Request, Up, Down>(
  method: Omit<StreamMethod<Request, Up, Down>, 'kind'>,
): StreamMethod<Request, Up, Down> {
  return { kind: 'stream', ...method };
}

/** Who is at the other end of a call. */
export interface From {
  readonly caller: Caller;
  /** From its certificate; a stranger has none. */
  readonly nodeId: NodeId | undefined;
  /** What it has shown, and whose key it has proved to hold. */
  readonly certificate?: ShownCertificate | undefined;
  /** Where its connection comes from, without port. */
  readonly address: string;
}
