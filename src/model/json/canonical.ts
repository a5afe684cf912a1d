import type { Static, TSchema } from 'typebox';
import { compareText } from '../../base/index.ts';
import { fieldsOf, type GoTypeInfo, goTypeInfo } from './schema.ts';

/** An API minor version that is newer than every field. */
export const NEWEST_MINOR = Number.MAX_SAFE_INTEGER;

/**
 * Returns the canonical form in which specs are stored, so that comparing two specs shows whether anything changed:
 * - Fields that are not in the schema, or are newer than the client's API version, are dropped.
 * - Values that Go cannot distinguish from absent are dropped: empty strings, lists and maps, and non-pointer numbers
 *   and structs that are zero.
 * - Fields are in schema order and map keys are sorted, as Go encodes them.
 */
export function canonical<T extends TSchema>(schema: T, value: Static<T>, apiMinor: number = NEWEST_MINOR): Static<T> {
  // The cast is safe, because removing optional fields does not change the type.
  return canonicalStruct(goTypeInfo(schema), value, apiMinor) as Static<T>;
}

/** Returns the canonical value of a field, or `undefined` if the field should be omitted. */
function canonicalField(info: GoTypeInfo, value: unknown, apiMinor: number): unknown {
  if (value === undefined || value === null || (info.since ?? info.writableSince ?? 0) > apiMinor) return undefined;
  if (info.properties !== undefined) {
    const fields = canonicalStruct(info, value, apiMinor);
    return info.presence === 'always' && Object.keys(fields).length === 0 ? undefined : fields;
  }
  if (info.presence === 'pointer' || info.presence === 'nullable') return value;
  if (info.items !== undefined) return canonicalList(goTypeInfo(info.items), value, apiMinor);
  if (info.additionalProperties !== undefined) return canonicalMap(value);
  return value === '' || value === 0 || value === 0n || value === false ? undefined : value;
}

function canonicalStruct(info: GoTypeInfo, value: unknown, apiMinor: number): Readonly<Record<string, unknown>> {
  const fields: Record<string, unknown> = {};
  const input = value as Readonly<Record<string, unknown>>;
  for (const [name, schema] of fieldsOf(info)) {
    const field = canonicalField(schema, input[name], apiMinor);
    if (field !== undefined) fields[name] = field;
  }
  return fields;
}

function canonicalList(items: GoTypeInfo, value: unknown, apiMinor: number): unknown {
  const elements = value as readonly unknown[];
  if (elements.length === 0) return undefined;
  if (items.properties !== undefined) return elements.map((element) => canonicalStruct(items, element ?? {}, apiMinor));
  return elements;
}

function canonicalMap(value: unknown): unknown {
  const entries = Object.entries(value as Readonly<Record<string, unknown>>);
  if (entries.length === 0) return undefined;
  return Object.fromEntries(entries.sort(([a], [b]) => compareText(a, b)));
}

/**
 * Compares two canonical values by content. An absent field equals an `undefined` one. Integers can be compared
 * directly, because each has one representation: `bigint` beyond 2^53 and `number` otherwise.
 */
export function equalCanonical(a: unknown, b: unknown): boolean {
  if (a === b || Object.is(a, b)) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (Array.isArray(a) || Array.isArray(b)) return equalLists(a, b);
  const left = a as Readonly<Record<string, unknown>>; // Both are plain objects here.
  const right = b as Readonly<Record<string, unknown>>;
  let fields = 0;
  for (const name of Object.keys(left)) {
    if (left[name] === undefined) continue;
    if (!Object.hasOwn(right, name) || !equalCanonical(left[name], right[name])) return false;
    fields++;
  }
  for (const name of Object.keys(right)) if (right[name] !== undefined) fields--;
  return fields === 0;
}

function equalLists(a: unknown, b: unknown): boolean {
  if (!Array.isArray(a) || !Array.isArray(b) || a.length !== b.length) return false;
  return a.every((item, index) => equalCanonical(item, b[index]));
}
