// payload: | u8 format version | MessagePack map |
// Integers keep their JavaScript type: a number decodes as a number, and a bigint (64 bits at most) as a bigint.

import { Packr, Unpackr } from 'msgpackr';
import type { Static, TSchema } from 'typebox';
import { messageOf } from '../../base/index.ts';
import { findViolation } from '../../model/index.ts';
import { rpcError } from '../errors.ts';
import { checkPlainMessagePack } from './plain-message-pack.ts';
import { bytes as binary, isRecord } from './schema.ts';
import { sanitize } from './untrusted-text.ts';

/** Encodes and decodes one type of payload. `decode` always either returns a valid value or throws a coded error. */
export interface Codec<Value> {
  /** Describes the decoded value. */
  readonly schema: TSchema;
  encode(value: Value): Uint8Array;
  decode(bytes: Uint8Array): Value;
}

const FORMAT_VERSION = 1;

/** The default limit of a payload. It fits a full batch of statuses that together report 65,536 ports. */
export const MAX_VALUES = 450_000;
/** For what managers send to agents, which grows with the cluster. */
export const UNLIMITED_VALUES = Number.POSITIVE_INFINITY;

// The records extension of msgpackr would make a message depend on earlier ones. Undefined fields are omitted.
const packOptions = { useRecords: false, encodeUndefinedAsNil: false, skipValues: [undefined] };
const packr = new Packr(packOptions);

const unpackr = new Unpackr({ useRecords: false, copyBuffers: true });

/** Passes bytes through. The decoded bytes are a view of a larger buffer, so copy them to retain them. */
export const opaque: Codec<Uint8Array> = { schema: binary, encode: (bytes) => bytes, decode: (bytes) => bytes };

const empty = new Uint8Array(0);

/** An empty payload. Any bytes that a later version sends are ignored. */
export const nothing: Codec<undefined> = {
  schema: { description: 'empty' },
  encode: () => empty,
  decode: () => undefined,
};

/** A MessagePack object that is validated against `schema` and sanitized when it is decoded. */
export function packed<Schema extends TSchema>(schema: Schema): Codec<Static<Schema>> {
  const decode = (bytes: Uint8Array) => sanitize(schema, validated(schema, decodePayload(bytes), 'message'));
  return { schema, encode: encodePayload, decode };
}

export function encodePayload(value: unknown): Uint8Array {
  const body = packr.pack(value);
  // Uses Node's buffer pool, because a separate allocation costs as much as packing a small message.
  const bytes = Buffer.allocUnsafe(body.byteLength + 1);
  bytes[0] = FORMAT_VERSION;
  bytes.set(body, 1);
  return bytes;
}

/** Decodes a payload without validating its fields. Throws `message-version` or `message-malformed`. */
export function decodePayload(bytes: Uint8Array, maxValues = MAX_VALUES): Readonly<Record<string, unknown>> {
  const version = bytes[0];
  if (version !== FORMAT_VERSION)
    throw rpcError('message-version', { version: version ?? 0, supported: FORMAT_VERSION });
  const value = unpack(bytes.subarray(1), maxValues);
  if (!isRecord(value)) throw rpcError('message-malformed', { at: 'message', problem: 'is not an object' });
  return value;
}

/** Returns the value if it matches the schema. Otherwise throws `message-malformed` with a path under `name`. */
export function validated<Schema extends TSchema>(schema: Schema, value: unknown, name: string): Static<Schema> {
  const violation = findViolation(schema, value);
  if (violation === undefined) return value as Static<Schema>;
  throw rpcError('message-malformed', { at: name + violation.at, problem: violation.problem });
}

/** Decodes untrusted MessagePack in linear time. Throws `message-malformed`. */
export function unpack(body: Uint8Array, maxValues = MAX_VALUES): unknown {
  try {
    checkPlainMessagePack(body, maxValues);
    return unpackr.unpack(body);
  } catch (cause) {
    throw rpcError('message-malformed', { at: 'message', problem: `can't be read: ${messageOf(cause)}`, cause });
  }
}
