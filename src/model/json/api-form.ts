import type { TSchema } from 'typebox';
import { sanitizeText } from '../../base/index.ts';
import { zeroTimestamp } from '../timestamp.ts';
import { fieldsOf, type GoTypeInfo, goTypeInfo } from './schema.ts';

/** The fields with text for people. It can quote a spec, and the docker CLI prints it as it is. */
const MESSAGE_FIELDS: ReadonlySet<string> = new Set(['Err', 'Message']);

/** The API representation of an object. */
export type ApiObject = Readonly<Record<string, unknown>>;

/**
 * Converts a stored value to what Go's JSON encoder would produce for its struct. Only the schema's fields are copied,
 * in schema order. Zero values are written or omitted as in Go, and fields newer than the client's API version are
 * omitted.
 */
export function toApiObject(schema: TSchema, value: unknown, apiMinor: number): ApiObject {
  return encodeStruct(goTypeInfo(schema), value, apiMinor);
}

/** A struct that is already in its API representation. `toApiObject` includes it without copying it. */
class Converted {
  readonly object: ApiObject;
  readonly apiMinor: number;

  constructor(object: ApiObject, apiMinor: number) {
    this.object = object;
    this.apiMinor = apiMinor;
  }
}

/**
 * Returns a converter for a struct that many objects embed, such as the spec of a task. It converts each immutable
 * source once. Pass its result to `toApiObject` in place of the struct.
 */
export function sharedStruct<Source extends object>(schema: TSchema, toValue: (source: Source) => unknown) {
  const cache = new WeakMap<Source, Converted>();
  return (source: Source, apiMinor: number): unknown => {
    const cached = cache.get(source);
    if (cached?.apiMinor === apiMinor) return cached;
    const converted = new Converted(toApiObject(schema, toValue(source), apiMinor), apiMinor);
    cache.set(source, converted);
    return converted;
  };
}

function encodeStruct(info: GoTypeInfo, value: unknown, apiMinor: number): ApiObject {
  if (value instanceof Converted) return value.object;
  const encoded: Record<string, unknown> = {};
  const fields = (value ?? {}) as ApiObject; // Stored objects match their schema.
  for (const [name, field] of fieldsOf(info)) {
    if ((field.since ?? 0) > apiMinor) continue;
    const result = encodeField(field, fields[name], apiMinor);
    if (result === undefined) continue;
    encoded[name] = typeof result === 'string' && MESSAGE_FIELDS.has(name) ? sanitizeText(result) : result;
  }
  return encoded;
}

function encodeField(info: GoTypeInfo, value: unknown, apiMinor: number): unknown {
  const isSet = value !== undefined && value !== null;
  if (!isSet && info.presence === 'nullable') return null;
  if (!isSet && info.presence !== 'always') return undefined;
  if (info.properties !== undefined) return encodeStruct(info, value, apiMinor);
  if (!isSet) return zeroValue(info);
  if (info.items !== undefined) return encodeList(info, value as readonly unknown[], apiMinor); // The schema declares a list.
  if (info.additionalProperties !== undefined)
    return isOmitted(info, Object.keys(value).length === 0) ? undefined : value;
  return isOmitted(info, value === '' || value === 0 || value === 0n || value === false) ? undefined : value;
}

function encodeList(info: GoTypeInfo, elements: readonly unknown[], apiMinor: number): unknown {
  if (isOmitted(info, elements.length === 0)) return undefined;
  const items = goTypeInfo(info.items ?? {});
  return items.properties === undefined ? elements : elements.map((element) => encodeStruct(items, element, apiMinor));
}

function isOmitted(info: GoTypeInfo, isZero: boolean): boolean {
  return isZero && info.presence === undefined;
}

function zeroValue(info: GoTypeInfo): unknown {
  if (info.additionalProperties !== undefined) return {};
  if (info.items !== undefined) return null;
  // Go clients cannot parse an empty string as a time, and would fail to decode the whole response.
  if (info.goType === 'time.Time') return zeroTimestamp;
  if (info.type === 'string') return '';
  return info.type === 'boolean' ? false : 0;
}
