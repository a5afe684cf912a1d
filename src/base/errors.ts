/**
 * Coded errors and assertions.
 *
 * Every expected failure is a `RucheError`. Each package lists its own codes in an `errors.ts` file with
 * `defineErrors`. A violated invariant is a bug, and `assert` reports it as `AssertionFailed`.
 */

import { Advice, type AnyRemedy, remediesIn } from './advice.ts';
import { formatMs } from './format.ts';

const ERROR_KINDS = [
  'invalid',
  'unauthorized',
  'forbidden',
  'notFound',
  'conflict',
  'unavailable',
  'notImplemented',
  'internal',
] as const;

/** Determines an error's HTTP status. Some client errors are `internal` because Docker returns 500 for them. */
export type ErrorKind = (typeof ERROR_KINDS)[number];

/** The gRPC status in Swarm's message prefix, `rpc error: code = ... desc = ...`. Scripts match on this prefix. */
export type RpcCode =
  | 'InvalidArgument'
  | 'NotFound'
  | 'AlreadyExists'
  | 'FailedPrecondition'
  | 'PermissionDenied'
  | 'Unimplemented'
  | 'Unavailable'
  | 'Unknown';

export type ErrorParams = Readonly<Record<string, unknown>>;

export interface ErrorDefinition<Params = never> {
  readonly kind: ErrorKind;
  /** Set this only where Swarm's message has the gRPC prefix. */
  readonly rpc?: RpcCode;
  /** See `RucheError.retryable`. The default is false. */
  readonly retryable?: boolean;
  /** Formats the message without the gRPC prefix. The type of its argument declares the parameters of the error. */
  readonly message: (params: Params) => string | Advice;
}

/** Each `errors.ts` file adds its codes here, so that the compiler checks comparisons with `RucheError.code`. */
export interface ErrorCodes {
  base: CodeOf<typeof baseError>;
}

export type ErrorCode = ErrorCodes[keyof ErrorCodes];

/** The codes that a factory from `defineErrors` accepts. */
export type CodeOf<Factory extends { readonly definitions: object }> = keyof Factory['definitions'];

/** The part of a `RucheError` that is sent to other threads and nodes, which do not need the error's definition. */
export interface ErrorFields {
  readonly code: ErrorCode;
  readonly kind: ErrorKind;
  readonly retryable: boolean;
  readonly message: string;
}

/** An expected failure with a stable code. Create it with the factory in the owning package's `errors.ts`. */
export class RucheError extends Error implements ErrorFields {
  readonly code: ErrorCode;
  readonly kind: ErrorKind;
  /**
   * True if the failure is transient, so that the same operation may succeed later without any action by the user. It
   * is independent of `kind`: `not-a-manager` has status 503 but is permanent, and `no-leader` has status 500 but is
   * transient. A retryable failure does not imply that the operation had no effect (see `outcome-unknown`).
   */
  readonly retryable: boolean;
  /** The values that the message was formatted from. They are empty for an error from another thread or node. */
  readonly params: ErrorParams;
  /** What the message recommends. Like the parameters, the remedies stay in the thread that raised the error. */
  readonly remedies: readonly AnyRemedy[];

  constructor(
    { code, kind, retryable, message }: ErrorFields,
    params: ErrorParams = {},
    remedies: readonly AnyRemedy[] = [],
  ) {
    super(message, 'cause' in params ? { cause: params.cause } : undefined);
    this.name = 'RucheError';
    this.code = code;
    this.kind = kind;
    this.retryable = retryable;
    this.params = params;
    this.remedies = remedies;
  }
}

/** Reports whether `error` is a transient failure. See `RucheError.retryable`. */
export function isRetryable(error: unknown): error is RucheError & { readonly retryable: true } {
  return error instanceof RucheError && error.retryable;
}

interface Cause {
  readonly cause?: unknown;
}

/** A caller can give the parameter `reason` as advice. The definition then gets its text. */
type WithAdvice<Params> = { [Key in keyof Params]: Key extends 'reason' ? Params[Key] | Advice : Params[Key] };

/** The parameter object is required if the message has a required parameter. It can always include a `cause`. */
type ParamsArgument<Definition> = [Definition] extends [{ readonly message: (params: infer Params) => string | Advice }]
  ? Record<never, never> extends Params
    ? [params?: WithAdvice<Params> & Cause]
    : [params: WithAdvice<Params> & Cause]
  : never;

export interface ErrorFactory<Definitions> {
  <Code extends keyof Definitions & string>(code: Code, ...params: ParamsArgument<Definitions[Code]>): RucheError;
  readonly definitions: Definitions;
}

/**
 * Returns a factory for the errors of one package. Codes are kebab-case and unique across all packages.
 *
 * @example
 * export const walError = defineErrors({
 *   'log-failed': { kind: 'internal', message: ({ file }: { file: string }) => `failed to write ${file}` },
 * });
 *
 * declare module '../base/index.ts' {
 *   interface ErrorCodes {
 *     wal: CodeOf<typeof walError>;
 *   }
 * }
 *
 * throw walError('log-failed', { file, cause });
 */
export function defineErrors<Definitions extends Readonly<Record<string, ErrorDefinition>>>(
  definitions: Definitions,
): ErrorFactory<Definitions> {
  const create = (code: string, passed: unknown = {}): RucheError => {
    // The signature of ErrorFactory guarantees that the code is defined and that the parameters match it.
    const { kind, rpc, retryable = false, message } = definitions[code] as ErrorDefinition<unknown>;
    const prefix = rpc === undefined ? '' : `rpc error: code = ${rpc} desc = `;
    const given = passed as ErrorParams;
    const { reason } = given;
    const params = reason instanceof Advice ? { ...given, reason: reason.text } : given;
    const explanation = message(params);
    const remedies = [...(reason instanceof Advice ? reason.remedies : []), ...remediesIn(explanation)];
    const fields = { code: code as ErrorCode, kind, retryable, message: `${prefix}${explanation}` };
    return new RucheError(fields, params, remedies);
  };
  return Object.assign(create, { definitions });
}

/** Defines a validation error with the gRPC prefix that Swarm's control API uses. */
export function invalidArgument<Message extends ErrorDefinition['message']>(message: Message) {
  return { kind: 'invalid', rpc: 'InvalidArgument', message } as const;
}

/** Errors that any package can raise. */
export const baseError = defineErrors({
  'deadline-exceeded': {
    kind: 'unavailable',
    retryable: true,
    message: ({ what, timeoutMs }: { what: string; timeoutMs: number }) =>
      `${what} took longer than ${formatMs(timeoutMs)}`,
  },
  'queue-full': {
    kind: 'unavailable',
    retryable: true,
    message: ({ what, limit }: { what: string; limit: number }) =>
      `${what}: ${limit} requests are already waiting, try again later`,
  },
  'not-text': {
    kind: 'invalid',
    message: ({ name, line }: { name: string; line: number }) =>
      `line ${line} of ${name} is not UTF-8 text; save it as UTF-8, and not as UTF-16 or in a Windows code page`,
  },
  'not-implemented': {
    kind: 'notImplemented',
    message: ({ what }: { what: string }) => `${what} is not implemented yet`,
  },
});

/** Messages between nodes are truncated to this length, so that a peer cannot flood a log or an API response. */
const MAX_MESSAGE_CHARACTERS = 4_096;

/** Returns the fields to send to another node. The parameters, the cause and the stack stay on this node. */
export function errorToWire({ code, kind, retryable, message }: RucheError): ErrorFields {
  return { code, kind, retryable, message: message.slice(0, MAX_MESSAGE_CHARACTERS) };
}

/**
 * Validates an error that another node sent. Returns `undefined` if it is malformed.
 *
 * The peer chooses every field, so the result only describes the outcome of the call to that peer. A code that this
 * version does not know is preserved, because the peer may run a newer version.
 */
export function errorFromWire(value: unknown): RucheError | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  const { code, kind: sentKind, retryable, message }: Partial<Record<keyof ErrorFields, unknown>> = value;
  const kind = ERROR_KINDS.find((candidate) => candidate === sentKind);
  if (typeof code !== 'string' || !/^[a-z0-9-]{1,64}$/.test(code)) return undefined;
  if (kind === undefined || typeof retryable !== 'boolean' || typeof message !== 'string') return undefined;
  return new RucheError({
    code: code as ErrorCode,
    kind,
    retryable,
    // The message reaches terminals, so only line breaks and tabs may control them.
    message: message.slice(0, MAX_MESSAGE_CHARACTERS).replace(/(?![\t\n])[\p{Cc}\p{Bidi_Control}]/gu, ' '),
  });
}

/** An error and its chain of causes in a form that can be posted to another thread of this process. */
export interface SerializedError {
  readonly message: string;
  /** The code of a system error, such as `ENOSPC`. */
  readonly systemCode?: string;
  /** Present for a `RucheError`. */
  readonly fields?: Omit<ErrorFields, 'message'>;
  readonly cause?: SerializedError;
}

export function serializeError(error: unknown): SerializedError {
  const cause = error instanceof Error && error.cause !== undefined ? { cause: serializeError(error.cause) } : {};
  if (error instanceof RucheError) {
    const { code, kind, retryable, message } = error;
    return { message, fields: { code, kind, retryable }, ...cause };
  }
  const isSystemError = error instanceof Error && 'code' in error && typeof error.code === 'string';
  return { message: messageOf(error), ...(isSystemError && { systemCode: String(error.code) }), ...cause };
}

export function deserializeError({ message, systemCode, fields, cause }: SerializedError): Error {
  const options = cause === undefined ? {} : { cause: deserializeError(cause) };
  if (fields !== undefined) return new RucheError({ ...fields, message }, options);
  const error = new Error(message, options);
  return systemCode === undefined ? error : Object.assign(error, { code: systemCode });
}

/** A violated invariant. It stops the daemon, except in a control loop, where it quarantines the object. */
export class AssertionFailed extends Error {
  readonly params: ErrorParams;

  constructor(message: string, params: ErrorParams) {
    super(`${message} ${JSON.stringify(params, (_key, value) => (typeof value === 'bigint' ? String(value) : value))}`);
    this.name = 'AssertionFailed';
    this.params = params;
  }
}

/** Throws `AssertionFailed` unless `condition` is truthy. */
export function assert(condition: unknown, message: string, params: ErrorParams = {}): asserts condition {
  if (!condition) throw new AssertionFailed(message, params);
}

/** Marks the default branch of an exhaustive `switch`. A missing case is a compile error. */
export function unreachable(value: never): never {
  throw new AssertionFailed('unreachable case', { value });
}

/** Returns the message of any thrown value. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Like `messageOf`, but without the gRPC prefix, for a message that becomes part of another. */
export function plainMessageOf(error: unknown): string {
  return messageOf(error).replace(/^rpc error: code = \w+ desc = /, '');
}
