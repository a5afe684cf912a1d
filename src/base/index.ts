/**
 * What every room may use: time, chance, errors. Imports nothing, does no I/O.
 */
export { Backoff, type BackoffPolicy, backoffDelay } from './async/backoff.ts';
export { Semaphore } from './async/semaphore.ts';
export { sleep } from './async/sleep.ts';
export { type TimeoutOptions, withTimeout, withTimeoutSignal } from './async/timeout.ts';
export { type Cancel, type Clock, type Instant, ManualClock, type Stopwatch } from './clock.ts';
export {
  AssertionFailed,
  assert,
  type ErrorCode,
  type ErrorEntry,
  type ErrorFacts,
  type ErrorKind,
  errorRegistry,
  messageOf,
  Refusal,
  type RpcCode,
  receivedError,
  type SentError,
  sentError,
  Unavailable,
  unreachable,
} from './errors/index.ts';
export { IdMap } from './id-map.ts';
export { alone, type Line } from './line.ts';
export { type Random, SeededRandom } from './random.ts';
