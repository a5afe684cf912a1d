// Workers are not trusted, so no string that they send has an unrestricted schema. A value that Ruche generates, such as
// an ID or an address, must have an exact format. Text from the host, such as an error or a label, may contain anything
// on an honest node too. Rejecting it would cut that node off, so it is sanitized instead.
import { type TSchema, Unsafe } from 'typebox';
import { sanitizeLine, sanitizeText } from '../../base/index.ts';
import { isRecord } from './schema.ts';

/** Limits human-readable text such as error messages. Agents truncate theirs to far less. */
const MAX_TEXT_CHARACTERS = 16_384;

const MAX_LABELS = 1024;

/** The longest DNS name. */
const MAX_HOSTNAME_CHARACTERS = 253;

/** Characters that a shell could interpret, and a leading hyphen, which would start an option. */
const UNSAFE_IN_HOSTNAME = /^-|[^\p{L}\p{N}_.-]/gu;

const sanitizers = {
  text: sanitizeText,
  line: sanitizeLine,
  hostname: (text: string) => text.slice(0, MAX_HOSTNAME_CHARACTERS).replace(UNSAFE_IN_HOSTNAME, '_'),
};

const sanitized = (kind: keyof typeof sanitizers, maxLength: number) =>
  Unsafe<string>({ type: 'string', maxLength, 'x-sanitize': kind });

/** Text for people that may have several lines. */
export const displayText = sanitized('text', MAX_TEXT_CHARACTERS);
/** Text for people that has one line. */
export const displayLine = sanitized('line', MAX_TEXT_CHARACTERS);
/** Certificates or a signing request in PEM format. A bundle of RSA certificates can exceed the limit for text. */
export const pemText = sanitized('text', 8 * MAX_TEXT_CHARACTERS);
/** A hostname. Messages suggest commands that contain it, so it must be safe to paste into a shell. */
export const hostname = sanitized('hostname', MAX_TEXT_CHARACTERS);

/** A map whose keys and values are lines of text. */
export const displayLabels = Unsafe<Readonly<Record<string, string>>>({
  type: 'object',
  additionalProperties: displayLine,
  maxProperties: MAX_LABELS,
});

/** The keywords of a JSON Schema that `sanitize` follows. */
interface Structure {
  readonly 'x-sanitize'?: keyof typeof sanitizers;
  readonly items?: TSchema;
  readonly properties?: Readonly<Record<string, TSchema>>;
  readonly additionalProperties?: TSchema;
}

/**
 * Returns a copy of a valid value with its text sanitized, and without the fields that the schema does not have. A later
 * version would otherwise find such a field in the store and take it for validated.
 */
export function sanitize<Value>(schema: TSchema, value: Value): Value {
  // The copy still matches the schema, because only optional fields are removed and strings stay strings.
  return copySanitized(schema, value) as Value;
}

function copySanitized(schema: TSchema, value: unknown): unknown {
  const { 'x-sanitize': kind, items, properties, additionalProperties } = schema as Structure;
  if (typeof value === 'string') return kind === undefined ? value : sanitizers[kind](value);
  if (Array.isArray(value)) return items === undefined ? value : value.map((item) => copySanitized(items, item));
  if (!isRecord(value)) return value;
  if (additionalProperties !== undefined)
    return Object.fromEntries(
      Object.entries(value).map(([key, item]) => [sanitizers.line(key), copySanitized(additionalProperties, item)]),
    );
  if (properties === undefined) return value;
  const copy: Record<string, unknown> = {};
  for (const name of Object.keys(value)) {
    const field = Object.hasOwn(properties, name) ? properties[name] : undefined;
    if (field !== undefined) copy[name] = copySanitized(field, value[name]);
  }
  return copy;
}
