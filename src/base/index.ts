/** Clocks, randomness, errors and async helpers. This package imports no other, and performs no I/O. */

export { Advice, remediesIn } from './advice.ts';
export { Backoff, type BackoffPolicy, backoffDelay } from './async/backoff.ts';
export { poll } from './async/poll.ts';
export { Semaphore } from './async/semaphore.ts';
export { sleep } from './async/sleep.ts';
export { lastItems, mergeSorted } from './async/sorted-batches.ts';
export { withTimeout, withTimeoutSignal } from './async/timeout.ts';
export { type WaitOutcome, waitUntil } from './async/wait.ts';
export { type Channel, withOwnBuffer } from './channel.ts';
export { type Cancel, type Clock, type Instant, type Stopwatch, type Timers, wallTime } from './clock.ts';
export { compareText, trueFirst } from './compare.ts';
export { sanitizeLine, sanitizeText } from './control-characters.ts';
export {
  AssertionFailed,
  assert,
  baseError,
  type CodeOf,
  defineErrors,
  deserializeError,
  type ErrorCode,
  type ErrorCodes,
  type ErrorKind,
  errorFromWire,
  errorToWire,
  invalidArgument,
  isRetryable,
  messageOf,
  plainMessageOf,
  RucheError,
  type SerializedError,
  serializeError,
  unreachable,
} from './errors.ts';
export { fnv1a64 } from './fnv.ts';
export { formatBytes, formatList, formatMs, formatShellArgument, formatTimestamp, plural } from './format.ts';
export { mergeOverlapping, reachable } from './graph.ts';
export { IdMap } from './id-map.ts';
export { jsonLineChunks } from './json-lines.ts';
export { LineBuffer } from './line-buffer.ts';
export type { Log } from './log.ts';
export { withServiceNames } from './log-fields.ts';
export { maskPasswords } from './passwords.ts';
export type { Random } from './random.ts';
export { shellCommandsOf, startedProgram } from './shell-commands.ts';
export { FRAME_HEADER_BYTES, FrameParser, frameStreams, readFrameHeader } from './stream-frames.ts';
export { decodeText } from './text.ts';
export { isOlderVersion, releaseOf } from './versions.ts';
