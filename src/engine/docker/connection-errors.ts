import { baseError, type ErrorCode, messageOf, RucheError, type Timers, withTimeoutSignal } from '../../base/index.ts';
import { engineError, systemErrorCode } from '../errors.ts';

/** The error codes that mean that a connection could not be established. */
const unreachableCodes = new Set([
  'ECONNREFUSED',
  'ENOENT',
  'EACCES',
  'EPERM',
  'ENOTFOUND',
  'EAI_AGAIN',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'ETIMEDOUT',
  'UND_ERR_CONNECT_TIMEOUT',
]);

/** Converts a transport error into a `RucheError` for an unreachable engine or a lost connection. */
export function toConnectionError(address: string, error: unknown): Error {
  if (error instanceof RucheError) return error;
  const code = systemErrorCode(error);
  if (code === 'UND_ERR_DESTROYED' || code === 'UND_ERR_CLOSED') return engineError('engine-closed', { cause: error });
  const reason = code === undefined ? messageOf(error) : (reasons[code] ?? messageOf(error));
  const isUnreachable = code !== undefined && unreachableCodes.has(code);
  return engineError(isUnreachable ? 'engine-unreachable' : 'engine-connection-lost', {
    address,
    reason,
    cause: error,
  });
}

const reasons: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ENOENT: 'the socket does not exist',
  EACCES: 'permission denied',
  UND_ERR_SOCKET: 'the socket was closed',
};

/** Real timers, used instead of an injected clock because the Docker client never runs in the simulator. */
export const systemTimers: Timers = {
  after(delayMs, wake) {
    const timer = setTimeout(wake, delayMs);
    return () => clearTimeout(timer);
  },
};

export interface TimedCall {
  /** The engine's address. */
  readonly address: string;
  readonly method: string;
  readonly path: string;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** Returns the error for an engine that accepts a connection but does not respond in time. */
export function timeoutError({ address, method, path, timeoutMs }: Omit<TimedCall, 'signal'>): RucheError {
  const exceeded = baseError('deadline-exceeded', { what: `${method} ${path}`, timeoutMs });
  // A mutation can be legitimately slow, but a read that times out means that the engine is hung.
  if (method !== 'GET') return exceeded;
  return engineError('engine-unreachable', {
    address,
    reason: `the engine is not responding (${exceeded.message})`,
    cause: exceeded,
  });
}

/**
 * Runs `work` with a signal that aborts when the caller's signal does or after `timeoutMs`. It rejects with the
 * caller's abort reason, with `timeoutError` after the deadline, or with `toConnectionError` of a transport error.
 */
export function withinDeadline<T>(call: TimedCall, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const { address, timeoutMs, signal } = call;
  return withTimeoutSignal(systemTimers, { timeoutMs, what: () => timeoutError(call), signal }, async (inner) => {
    try {
      return await work(inner);
    } catch (error) {
      throw inner.aborted ? inner.reason : toConnectionError(address, error);
    }
  });
}

const codeByStatus: Readonly<Record<number, Extract<ErrorCode, `engine-returned-${string}`>>> = {
  400: 'engine-returned-invalid',
  401: 'engine-returned-unauthorized',
  403: 'engine-returned-forbidden',
  404: 'engine-returned-not-found',
  409: 'engine-returned-conflict',
  501: 'engine-returned-not-implemented',
};

/** Converts a response with status 400 or above into an error that keeps the engine's message. */
export function errorFromResponse(status: number, text: string): RucheError {
  const params = { status, text: extractMessage(text) || `the Docker Engine returned status ${status}` };
  if (status === 502 || status === 503 || status === 504) return engineError('engine-returned-unavailable', params);
  return engineError(
    codeByStatus[status] ?? (status < 500 ? 'engine-returned-invalid' : 'engine-returned-failed'),
    params,
  );
}

/** Classifies a response with status 409. The engine tells its conflicts apart only by their text. */
export function conflictOf(error: unknown): 'name-in-use' | 'removal-in-progress' | undefined {
  if (!(error instanceof RucheError) || error.code !== 'engine-returned-conflict') return undefined;
  if (error.message.includes('already in use')) return 'name-in-use';
  return error.message.includes('already in progress') ? 'removal-in-progress' : undefined;
}

/** Extracts the message from an error body, which is either `{"message": …}` or plain text from a proxy. */
function extractMessage(text: string): string {
  try {
    const parsed: unknown = JSON.parse(text);
    if (typeof parsed === 'object' && parsed !== null && 'message' in parsed && typeof parsed.message === 'string') {
      return parsed.message.trim();
    }
  } catch (error) {
    // The body is not JSON, so use it as the message.
    if (!(error instanceof SyntaxError)) throw error;
  }
  return text.trim();
}
