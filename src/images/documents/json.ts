// Schemas and parsing for JSON documents from registries, archives and clients. As in Go's decoder, every field is
// optional, `null` means absent, and unknown fields are ignored.

import { type Static, type TSchema, Unsafe } from 'typebox';
import { findViolation } from '../../model/index.ts';
import { imageError } from '../errors.ts';

interface Keywords {
  readonly type?: string;
  readonly properties?: Readonly<Record<string, TSchema>>;
  readonly additionalProperties?: TSchema;
  readonly items?: TSchema;
  readonly default?: unknown;
}

const nullable = (schema: TSchema) => ({ ...schema, type: [(schema as Keywords).type, 'null'] });

export const text = Unsafe<string>({ type: 'string', description: 'a string' });
export const flag = Unsafe<boolean>({ type: 'boolean', description: 'a boolean' });
export const integer = Unsafe<number>({
  type: 'integer',
  minimum: Number.MIN_SAFE_INTEGER,
  maximum: Number.MAX_SAFE_INTEGER,
  description: 'an integer',
});
export const list = <T extends TSchema>(items: T) =>
  Unsafe<readonly Static<T>[]>({ type: 'array', items, description: 'an array' });
export const texts = list(text);

export const textMap = Unsafe<Readonly<Record<string, string>>>({
  type: 'object',
  additionalProperties: { ...nullable(text), default: '' },
  description: 'an object with string values',
});

/** A set, written as an object whose values are ignored. */
export const keySet = Unsafe<Readonly<Record<string, unknown>>>({
  type: 'object',
  additionalProperties: { properties: {}, default: {} },
  description: 'an object',
});

export const struct = <F extends Readonly<Record<string, TSchema>>>(fields: F) =>
  Unsafe<{ readonly [K in keyof F]?: Static<F[K]> }>({
    type: 'object',
    properties: Object.fromEntries(Object.entries(fields).map(([name, field]) => [name, nullable(field)])),
    description: 'an object',
  });

/** Parses and validates a document. `where` names the document in errors. */
export function parseDocument<T extends TSchema>(schema: T, bytes: Uint8Array | string, where: string): Static<T> {
  let value: unknown;
  try {
    value = JSON.parse(typeof bytes === 'string' ? bytes : new TextDecoder('utf-8', { fatal: true }).decode(bytes));
  } catch {
    // The parser's message quotes the text, which may come from a server that the user must not read.
    throw invalidDocument(where, 'it is not valid JSON');
  }
  return readDocument(schema, value, where);
}

/** Validates a parsed document and returns a copy without null and unknown fields, in the schema's field order. */
export function readDocument<T extends TSchema>(schema: T, value: unknown, where: string): Static<T> {
  const violation = findViolation(schema, value);
  if (violation === undefined) return normalize(schema, value) as Static<T>;
  throw invalidDocument(where, `${violation.at.replace(/^\./, '') || 'it'} ${violation.problem}`);
}

export function invalidDocument(where: string, reason: string): Error {
  return imageError('image-document-invalid', { where, reason });
}

function normalize(schema: TSchema, value: unknown): unknown {
  const { properties, additionalProperties, items, default: fallback } = schema as Keywords;
  if (value === undefined || value === null) return fallback;
  if (items !== undefined) return (value as readonly unknown[]).map((item) => normalize(items, item));
  const fields =
    additionalProperties === undefined
      ? properties && Object.entries(properties)
      : Object.keys(value).map((name) => [name, additionalProperties] as const);
  if (fields === undefined) return value;
  const record = value as Readonly<Record<string, unknown>>;
  const entries = fields.map(([name, field]) => [name, normalize(field, record[name])]);
  return Object.fromEntries(entries.filter(([, field]) => field !== undefined));
}
