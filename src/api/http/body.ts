import type { Static, TSchema } from 'typebox';
import { decodeJson, parseJson } from '../../model/index.ts';
import { apiError } from '../errors.ts';
import type { Exchange } from './exchange.ts';

/** The size limit for a service spec or a swarm spec. */
export const MAX_SPEC_BYTES = 2 * 1024 * 1024;

/** The size limit for a secret (500 KiB) or a config (1000 KiB) in base64, including its spec. */
export const MAX_DATA_BODY_BYTES = 2 * 1024 * 1024;

/** The size limit for the deployment of a stack, with its secrets and configs in base64. */
export const MAX_STACK_BYTES = 8 * 1024 * 1024;

// As in Go, invalid UTF-8 becomes U+FFFD. A byte order mark is preserved so that the JSON parser rejects it, as Go's
// does.
const utf8 = new TextDecoder('utf-8', { ignoreBOM: true });

/** Reads a JSON body and decodes it against a schema with Go's rules. The content type is ignored. */
export async function readDocument<T extends TSchema>(
  exchange: Exchange,
  schema: T,
  limitBytes: number,
): Promise<Static<T>> {
  const document = decodeJson(schema, utf8.decode(await exchange.readBody(limitBytes)));
  exchange.decodedBody = document;
  return document;
}

/** Reads a body to be forwarded as text. Invalid JSON is rejected with Go's error message. */
export async function readJsonText(exchange: Exchange, limitBytes: number): Promise<string> {
  const text = utf8.decode(await exchange.readBody(limitBytes));
  parseJson(text);
  return text;
}

/** Parses a body as a JSON object. As in Docker, an empty body is an empty object. */
export function readObject(body: Uint8Array): Record<string, unknown> {
  const text = Buffer.from(body).toString('utf8').trim();
  if (text === '') return {};
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch (cause) {
    throw apiError('api-body-not-object', { cause });
  }
  if (parsed === null) return {};
  if (typeof parsed !== 'object' || Array.isArray(parsed)) throw apiError('api-body-not-object');
  return parsed as Record<string, unknown>; // Checked above.
}
