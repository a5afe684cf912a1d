/** Workers are not trusted, so every response of a node is bounded and validated, and its errors are sanitized. */
import type { Static, TSchema } from 'typebox';
import { LineBuffer, sanitizeLine } from '../../base/index.ts';
import { findViolation } from '../../model/index.ts';

/** A log record has up to 1 MiB, and JSON needs up to six characters for a byte. */
const MAX_MESSAGE_CHARACTERS = 7 * 1024 ** 2;
/** An honest message has far fewer brackets outside its strings. Millions of them would take long to parse. */
const MAX_BRACKETS = 50_000;
const MAX_UNCHECKED_CHARACTERS = 128 * 1024;
const MAX_REASON_CHARACTERS = 500;
export const INVALID_RESPONSE = 'its response is invalid';

/** A route of a node's API that exists only for managers. Its format is part of the protocol between versions. */
export interface NodeEndpoint {
  /** A `POST` has its request in a JSON body. A `GET` has a request of strings in the `{name}` segments and the query. */
  readonly endpoint: `${'GET' | 'POST'} /${string}`;
  /** The time until the response must start. The default is 20 seconds, and the caller sets all other deadlines. */
  readonly responseTimeoutMs?: number;
  /** What to do if the node is too old to have the route. */
  readonly fallbackAdvice?: string;
}

/** An endpoint that responds with one or more messages, each of which is a line of JSON. */
export interface NodeMethod<Request, Message> extends NodeEndpoint {
  /** Validates a parsed line. It returns `undefined` for an invalid one. */
  readonly decode: (value: unknown, request: Request) => Message | undefined;
  /** Set it if the caller keeps all messages. */
  readonly maxResponseBytes?: number;
}

/** Returns a `decode` function that accepts the values of a schema. */
export function matching<Schema extends TSchema>(schema: Schema): (value: unknown) => Static<Schema> | undefined {
  return (value) => (findViolation(schema, value) === undefined ? (value as Static<Schema>) : undefined);
}

/** Yields the messages that each chunk completes. A batch can be empty, because an empty line is a sign of life. */
export async function* decodeMessages<Request, Message>(
  chunks: AsyncIterable<Uint8Array>,
  { decode, maxResponseBytes = Number.POSITIVE_INFINITY }: Omit<NodeMethod<Request, Message>, 'endpoint'>,
  request: Request,
): AsyncGenerator<Message[], undefined> {
  const decodeLine = (line: string) => {
    const message = decode(parseNodeJson(line), request);
    if (message === undefined) throw new Error(INVALID_RESPONSE);
    return message;
  };
  const decoder = new TextDecoder();
  const buffer = new LineBuffer();
  let bytes = 0;
  for await (const chunk of chunks) {
    bytes += chunk.length;
    const lines = buffer.push(decoder.decode(chunk, { stream: true }));
    if (bytes > maxResponseBytes || buffer.partial.length > MAX_MESSAGE_CHARACTERS)
      throw new Error('its response is too large');
    yield lines.filter(Boolean).map(decodeLine);
  }
  if (buffer.partial !== '') throw new Error('its response has ended early');
}

/** Parses a message. Throws if it is not JSON, or if parsing it would block this thread. */
export function parseNodeJson(text: string): unknown {
  if (text.length > MAX_UNCHECKED_CHARACTERS && countBrackets(text) > MAX_BRACKETS) throw new Error(INVALID_RESPONSE);
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new Error(INVALID_RESPONSE, { cause });
  }
}

function countBrackets(json: string): number {
  let count = 0;
  let isInString = false;
  for (let at = 0; at < json.length; at++) {
    const character = json[at];
    if (character === '\\') at++;
    else if (character === '"') isInString = !isInString;
    else if (!isInString && (character === '[' || character === '{')) count++;
  }
  return count;
}

/** Makes what a node has sent as an error message safe to show. */
export function nodeReason(text: unknown, maxCharacters = MAX_REASON_CHARACTERS): string {
  return typeof text === 'string' ? sanitizeLine(text.slice(0, maxCharacters)) : INVALID_RESPONSE;
}
