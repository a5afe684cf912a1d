import { baseError, type ErrorCode, messageOf, RucheError, type Timers, withTimeoutSignal } from '../../base/index.ts';
import { engineError } from '../errors.ts';

/** Errors of a connection that never came about. */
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

/** What the transport threw, as an error with a code: no connection, or one that broke. */
export function outageOf(address: string, error: unknown): Error {
  if (error instanceof RucheError) return error;
  const code = codeOf(error);
  if (code === 'UND_ERR_DESTROYED' || code === 'UND_ERR_CLOSED') return engineError('engine-closed', { cause: error });
  const why = code === undefined ? messageOf(error) : (reasons[code] ?? messageOf(error));
  const isUnreachable = code !== undefined && unreachableCodes.has(code);
  return engineError(isUnreachable ? 'engine-unreachable' : 'engine-connection-lost', {
    address,
    why,
    cause: error,
  });
}

const reasons: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'nobody serves it',
  ENOENT: 'there is no such socket',
  EACCES: 'permission denied',
  UND_ERR_SOCKET: 'it was closed',
};

/** A call as far as its deadline goes. */
/** The Docker client talks to a real socket and never runs in the simulator, so it uses real timers instead of an injected clock. */
export const systemTimers: Timers = {
  after(delayMs, wake) {
    const timer = setTimeout(wake, delayMs);
    return () => clearTimeout(timer);
  },
};

export interface TimedCall {
  /** The engine's. */
  readonly address: string;
  readonly method: string;
  readonly path: string;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** What an engine that hangs is told by: it connects, and then says nothing for so long. */
export function hangOf({ address, method, path, timeoutMs }: Omit<TimedCall, 'signal'>): RucheError {
  const late = baseError('deadline-passed', { what: `${method} ${path}`, timeoutMs });
  // What an engine does may take its time; what it is asked for it knows.
  if (method !== 'GET') return late;
  return engineError('engine-unreachable', { address, why: `it hangs (${late.message})`, cause: late });
}

/**
 * Runs `work` with a signal that ends with the caller's or after `timeoutMs`, whichever comes first. A caller that gave up gets
 * its own reason, a deadline that passed is told by `hangOf`, and what the transport throws by `outageOf`.
 */
export function withinDeadline<T>(call: TimedCall, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const { address, timeoutMs, signal } = call;
  return withTimeoutSignal(systemTimers, { timeoutMs, what: () => hangOf(call), signal }, async (inner) => {
    try {
      return await work(inner);
    } catch (error) {
      throw inner.aborted ? inner.reason : outageOf(address, error);
    }
  });
}

function codeOf(error: unknown): string | undefined {
  if (typeof error !== 'object' || error === null || !('code' in error)) return undefined;
  return typeof error.code === 'string' ? error.code : undefined;
}

const codeOfStatus: Readonly<Record<number, Extract<ErrorCode, `engine-said-${string}`>>> = {
  400: 'engine-said-invalid',
  401: 'engine-said-unauthorized',
  403: 'engine-said-forbidden',
  404: 'engine-said-not-found',
  409: 'engine-said-conflict',
  501: 'engine-said-not-implemented',
};

/** An answer of 400 and above as an error that keeps the engine's own text. */
export function errorOfAnswer(status: number, text: string): RucheError {
  const params = { status, text: messageIn(text) || `the Docker Engine answered with status ${status}` };
  if (status === 502 || status === 503 || status === 504) return engineError('engine-said-unavailable', params);
  return engineError(codeOfStatus[status] ?? (status < 500 ? 'engine-said-invalid' : 'engine-said-failed'), params);
}

/** The message of an error's body: `{"message": …}`, or plain text of something in between. */
function messageIn(text: string): string {
  try {
    const parsed: unknown = JSON.parse(text);
    if (typeof parsed === 'object' && parsed !== null && 'message' in parsed && typeof parsed.message === 'string') {
      return parsed.message.trim();
    }
  } catch (error) {
    // Not JSON: the text is the message.
    if (!(error instanceof SyntaxError)) throw error;
  }
  return text.trim();
}
