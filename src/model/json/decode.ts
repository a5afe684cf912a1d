import type { Static, TSchema } from 'typebox';
import { assert, type RucheError } from '../../base/index.ts';
import { modelError } from '../errors.ts';
import { parseTimestamp } from '../timestamp.ts';
import { type GoType, type GoTypeInfo, goTypeInfo, integerRange } from './schema.ts';
import { type Json, parseJson } from './syntax.ts';

/** Larger than any valid API document. The data of a config is at most 1.4 million characters. */
const MAX_DOCUMENT_CHARACTERS = 16_000_000;

/**
 * Decodes a request body as Go's encoding/json does, so that clients get the 400 errors that they know from Docker:
 * - Field names match exactly or else case-insensitively. The last duplicate wins, except that objects and maps are
 *   merged.
 * - Unknown fields are ignored. `null` leaves a field absent, and becomes the zero value in a list or map.
 * - A wrong type, a fraction or an out-of-range integer is rejected. The error names the first one in the document.
 * - Integers beyond 2^53 are returned as `bigint`.
 * - Content after the document is rejected.
 */
export function decodeJson<T extends TSchema>(schema: T, text: string): Static<T> {
  if (text.length > MAX_DOCUMENT_CHARACTERS) throw modelError('json-too-large', { limit: MAX_DOCUMENT_CHARACTERS });
  // The cast is safe, because `decode` checks every field against the schema from which the type is derived.
  return decode(goTypeInfo(schema), parseJson(text), { path: '' }, undefined) as Static<T>;
}

/** The decoder's position for error messages. Go reports the innermost struct and the field path from the root. */
interface Position {
  readonly struct?: string;
  readonly path: string;
}

/**
 * Decodes one value. `before` is the result of an earlier occurrence of the same key. A struct or map is merged into it
 * in place, because a copy for each occurrence would take quadratic time.
 */
function decode(info: GoTypeInfo, json: Json, position: Position, before: unknown): unknown {
  if (json.kind === 'null') return position.path === '' && info.properties !== undefined ? {} : undefined;
  if (info.properties !== undefined) return decodeStruct(info, info.properties, json, position, before);
  if (info.additionalProperties !== undefined)
    return decodeMap(info, info.additionalProperties, json, position, before);
  if (info.items !== undefined) {
    if (info.acceptsSingleString === true && json.kind === 'string') return [json.value];
    if (json.kind !== 'array') throw mismatch(json, info, position);
    const items = goTypeInfo(info.items);
    return json.items.map((item) =>
      item.kind === 'null' ? zeroValue(items) : decode(items, item, position, undefined),
    );
  }
  return decodeScalar(info, json, position);
}

function decodeStruct(
  info: GoTypeInfo,
  properties: Readonly<Record<string, TSchema>>,
  json: Json,
  position: Position,
  before: unknown,
): unknown {
  if (json.kind !== 'object') throw mismatch(json, info, position);
  const decoded = asRecord(before);
  const struct = shortName(info);
  for (const [key, value] of json.members) {
    const name = findField(properties, key);
    if (name === undefined) continue;
    const schema = properties[name];
    assert(schema !== undefined, 'the field has a schema', { name });
    const path = position.path === '' ? name : `${position.path}.${name}`;
    const result = decode(goTypeInfo(schema), value, { struct, path }, decoded[name]);
    if (result !== undefined) decoded[name] = result;
    // In Go, null clears pointers, lists and maps but leaves other values unchanged.
    else if (isNillable(goTypeInfo(schema))) delete decoded[name];
  }
  return decoded;
}

function decodeMap(info: GoTypeInfo, values: TSchema, json: Json, position: Position, before: unknown): unknown {
  if (json.kind !== 'object') throw mismatch(json, info, position);
  const decoded = asRecord(before);
  const inner = goTypeInfo(values);
  for (const [key, value] of json.members) {
    // The Raft log's codec would rename this key when decoding it.
    if (key === '__proto__')
      throw modelError('spec-unusable', {
        reason: `the key "${key}" in ${position.path} is not supported: use a different key`,
      });
    decoded[key] = value.kind === 'null' ? zeroValue(inner) : decode(inner, value, position, undefined);
  }
  return decoded;
}

function decodeScalar(info: GoTypeInfo, json: Json, position: Position): unknown {
  const goType = info.goType ?? 'string';
  if (goType === 'bool') {
    if (json.kind !== 'bool') throw mismatch(json, info, position);
    return json.value;
  }
  if (goType === 'float32' || goType === 'float64') return decodeFloat(goType, info, json, position);
  if (info.type === 'integer') return decodeInteger(goType, info, json, position);
  if (json.kind !== 'string') throw mismatch(json, info, position);
  if (goType === '[]uint8') return readBase64(json.value);
  if (goType === 'time.Time' && parseTimestamp(json.value) === undefined) {
    throw modelError('json-time', { value: json.value });
  }
  return json.value;
}

function decodeInteger(goType: GoType, info: GoTypeInfo, json: Json, position: Position): number | bigint {
  if (json.kind !== 'number') throw mismatch(json, info, position);
  const [min, max] = integerRange(goType);
  if (!/^-?\d+$/.test(json.text) || (min === 0n && json.text.startsWith('-')))
    throw mismatch(json, info, position, json.text);
  const asNumber = Number(json.text);
  if (Number.isSafeInteger(asNumber) && asNumber >= min && asNumber <= max) return asNumber === 0 ? 0 : asNumber;
  // A number that is longer than any 64-bit integer is out of range, so skip the conversion.
  const exact = json.text.length > 20 ? max + 1n : BigInt(json.text);
  if (exact < min || exact > max) throw mismatch(json, info, position, json.text);
  return exact;
}

function decodeFloat(goType: GoType, info: GoTypeInfo, json: Json, position: Position): number {
  if (json.kind !== 'number') throw mismatch(json, info, position);
  const value = Number(json.text);
  if (goType === 'float64') {
    if (!Number.isFinite(value)) throw mismatch(json, info, position, json.text);
    return value;
  }
  const rounded = Math.fround(value);
  if (!Number.isFinite(rounded)) throw mismatch(json, info, position, json.text);
  // Find the shortest decimal that represents the same float32, as Go prints it.
  for (let digits = 1; digits < 9; digits++) {
    const short = Number(rounded.toPrecision(digits));
    if (Math.fround(short) === rounded) return short;
  }
  return Number(rounded.toPrecision(9));
}

const namesByLowercase = new WeakMap<object, ReadonlyMap<string, string>>();

/** Returns the field that a key refers to, preferring an exact match over a case-insensitive one. */
function findField(properties: Readonly<Record<string, TSchema>>, key: string): string | undefined {
  if (Object.hasOwn(properties, key)) return key;
  let names = namesByLowercase.get(properties);
  if (names === undefined) {
    names = new Map(
      Object.keys(properties)
        .toReversed()
        .map((name) => [name.toLowerCase(), name]),
    );
    namesByLowercase.set(properties, names);
  }
  return names.get(key.toLowerCase());
}

function mismatch(json: Json, info: GoTypeInfo, position: Position, digits?: string): RucheError {
  const valueKind = json.kind === 'number' && digits !== undefined ? `number ${digits}` : json.kind;
  const field = position.struct === undefined ? undefined : `${position.struct}.${position.path}`;
  return modelError('json-type', { value: valueKind, field, type: goTypeOf(info) });
}

/** Returns the Go type name for a schema, such as `map[string]string`. */
function goTypeOf(info: GoTypeInfo): string {
  if (info.goStruct !== undefined) return info.goStruct;
  if (info.items !== undefined) return `[]${goTypeOf(goTypeInfo(info.items))}`;
  if (info.additionalProperties !== undefined) return `map[string]${goTypeOf(goTypeInfo(info.additionalProperties))}`;
  return info.goName ?? info.goType ?? 'string';
}

function shortName(info: GoTypeInfo): string {
  return info.goStruct?.slice(info.goStruct.indexOf('.') + 1) ?? '';
}

function isNillable(info: GoTypeInfo): boolean {
  if (info.properties !== undefined) return info.presence !== 'always';
  const isPointer = info.presence === 'pointer' || info.presence === 'nullable';
  return isPointer || info.items !== undefined || info.additionalProperties !== undefined;
}

function zeroValue(info: GoTypeInfo): unknown {
  if (info.properties !== undefined || info.additionalProperties !== undefined) return {};
  if (info.items !== undefined) return [];
  if (info.type === 'string') return '';
  return info.type === 'boolean' ? false : 0;
}

function asRecord(value: unknown): Record<string, unknown> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {};
}

const alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/';

/**
 * Normalizes base64 to the form that Go writes, so that equal data yields equal strings. It rejects the same input as
 * Go's standard decoder, at the same offset. Like Go, it skips line breaks and ignores the bits after the last byte.
 */
function readBase64(text: string): string {
  const stripped = text.replaceAll(/[\r\n]/g, '');
  if (stripped.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(stripped)) return clearTrailingBits(stripped);
  const offsetOf = (index: number) => offsetWithLineBreaks(text, index);
  const bad = stripped.search(/[^A-Za-z0-9+/]/);
  if (bad === -1) throw modelError('json-base64', { offset: offsetOf(stripped.length - (stripped.length % 4)) });
  const isPadding = stripped[bad] === '=' && bad % 4 >= 2;
  if (!isPadding) throw modelError('json-base64', { offset: offsetOf(bad) });
  const padding = 4 - (bad % 4);
  if (padding === 2 && stripped[bad + 1] === undefined) throw modelError('json-base64', { offset: text.length });
  if (padding === 2 && stripped[bad + 1] !== '=') throw modelError('json-base64', { offset: offsetOf(bad + 1) - 1 });
  throw modelError('json-base64', { offset: offsetOf(bad + padding) });
}

/** Returns the offset in `text` of the character that is at `index` once line breaks are removed. */
function offsetWithLineBreaks(text: string, index: number): number {
  let seen = 0;
  for (let offset = 0; offset < text.length; offset++) {
    if (text[offset] === '\r' || text[offset] === '\n') continue;
    if (seen === index) return offset;
    seen++;
  }
  return text.length;
}

function clearTrailingBits(text: string): string {
  const padding = text.endsWith('==') ? 2 : text.endsWith('=') ? 1 : 0;
  if (padding === 0) return text;
  const last = text.length - padding - 1;
  const digit = alphabet.indexOf(text.charAt(last)) & (padding === 2 ? 0x30 : 0x3c);
  return text.slice(0, last) + alphabet.charAt(digit) + '='.repeat(padding);
}
