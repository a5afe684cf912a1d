import { apiError } from '../errors.ts';

/** A query of which only the parameters `Name` can be read. These are properties, because methods would accept any name. */
export interface QueryParams<Name extends string> {
  readonly get: (name: Name) => string | null;
  readonly getAll: (name: Name) => string[];
}

/** Parses a boolean as Docker usually does: any value other than empty, `0`, `no`, `false` or `none` is true. */
export function flag<Name extends string>(query: QueryParams<NoInfer<Name>>, name: Name): boolean {
  const value = (query.get(name) ?? '').trim().toLowerCase();
  return !['', '0', 'no', 'false', 'none'].includes(value);
}

const trueWords = new Set(['1', 't', 'T', 'TRUE', 'true', 'True']);
const falseWords = new Set(['0', 'f', 'F', 'FALSE', 'false', 'False']);

/** Parses a boolean like Go's `strconv.ParseBool`, except that empty is false. Returns `undefined` if it is invalid. */
function parseBool(value: string | null): boolean | undefined {
  if (value === null || value === '' || falseWords.has(value)) return false;
  return trueWords.has(value) ? true : undefined;
}

/** Parses a strict boolean such as `status` or `insertDefaults`. The error includes Go's parse error. */
export function strictFlag<Name extends string>(query: QueryParams<NoInfer<Name>>, name: Name): boolean {
  const value = query.get(name) ?? '';
  const parsed = parseBool(value);
  if (parsed === undefined) throw apiError('invalid-bool', { name, value });
  return parsed;
}

/** Parses a strict boolean of `POST /swarm/update`. The error contains only the name and the value. */
export function plainStrictFlag(query: URLSearchParams, name: string): boolean {
  const value = query.get(name) ?? '';
  const parsed = parseBool(value);
  if (parsed === undefined) throw apiError('invalid-flag', { name, value });
  return parsed;
}

const MAX_UINT64 = 2n ** 64n - 1n;

/** Parses the `version` parameter of an update. No object version reaches 2^53, so precision loss is harmless. */
export function parseVersionParam(query: QueryParams<'version'>, object: string): number {
  const value = query.get('version') ?? '';
  if (!/^[0-9]+$/.test(value)) throw apiError('invalid-version', { object, value, reason: 'invalid syntax' });
  if (BigInt(value) > MAX_UINT64) throw apiError('invalid-version', { object, value, reason: 'value out of range' });
  return Number(value);
}
