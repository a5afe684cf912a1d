import type { ChannelKind } from '../transport/framing/hello.ts';
import type { StreamLimits } from '../transport/streams/message-stream.ts';
import type { Caller } from './caller.ts';
import type { Codec } from './codec.ts';

interface MethodBase {
  /** At most 64 ASCII characters, because it is sent with each call. */
  readonly name: string;
  readonly callers: readonly Caller[];
  readonly channel: ChannelKind;
  /** The maximum number of concurrent calls or streams on one connection. */
  readonly maxConcurrent: number;
}

/** A unary method. The request and the response must each fit in one 64 KiB frame, so larger data needs a stream. */
export interface CallMethod<Request, Response> extends MethodBase {
  readonly kind: 'call';
  readonly request: Codec<Request>;
  readonly response: Codec<Response>;
  /** The default timeout, which the caller can override. */
  readonly timeoutMs: number;
}

/** A bidirectional streaming method. `up` messages come from the caller, and `down` messages go to the caller. */
export interface StreamMethod<Request, Up, Down> extends MethodBase {
  readonly kind: 'stream';
  readonly request: Codec<Request>;
  readonly up: Codec<Up>;
  readonly down: Codec<Down>;
  readonly limits: StreamLimits;
  /** Lower limits for a caller that has been removed from the cluster. */
  readonly forRemoved?: { readonly up: Codec<Up>; readonly limits: StreamLimits };
}

export type Method = CallMethod<unknown, unknown> | StreamMethod<unknown, unknown, unknown>;

/** Declares a unary method. Its request and response types are inferred from its codecs. */
export function callMethod<Request, Response>(
  method: Omit<CallMethod<Request, Response>, 'kind'>,
): CallMethod<Request, Response> {
  return { kind: 'call', ...method };
}

/** Declares a streaming method. Its message types are inferred from its codecs. */
export function streamMethod<Request, Up, Down>(
  method: Omit<StreamMethod<Request, Up, Down>, 'kind'>,
): StreamMethod<Request, Up, Down> {
  return { kind: 'stream', ...method };
}
