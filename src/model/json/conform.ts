import type { TSchema } from 'typebox';
import { parseTimestamp } from '../timestamp.ts';
import { fieldsOf, type GoType, type GoTypeInfo, goTypeInfo, integerRange } from './schema.ts';

/** Describes where and how a value violates its schema. */
export interface SchemaViolation {
  /** The path within the value, such as `.Resources.NanoCPUs` or `[3]`. It is empty for the value itself. */
  readonly at: string;
  /** The problem, phrased to follow the path, such as `is not a string`. */
  readonly problem: string;
}

/**
 * Checks that a value that arrived from another node in a non-JSON encoding has the types that `decodeJson` would
 * produce. Returns the first mismatch, or `undefined` if there is none. Absent fields are allowed and unknown fields
 * are ignored.
 */
export function findTypeMismatch(schema: TSchema, value: unknown): SchemaViolation | undefined {
  return checkValue(goTypeInfo(schema), value, '');
}

function checkValue(info: GoTypeInfo, value: unknown, at: string): SchemaViolation | undefined {
  if (info.properties !== undefined) {
    if (!isRecord(value)) return { at, problem: 'is not an object' };
    for (const [name, field] of fieldsOf(info)) {
      const found = value[name] === undefined ? undefined : checkValue(field, value[name], `${at}.${name}`);
      if (found !== undefined) return found;
    }
    return undefined;
  }
  if (info.additionalProperties !== undefined) {
    if (!isRecord(value)) return { at, problem: 'is not an object' };
    const values = goTypeInfo(info.additionalProperties);
    return firstViolation(Object.entries(value), ([name, entry]) => checkValue(values, entry, `${at}.${name}`));
  }
  if (info.items !== undefined) {
    if (!Array.isArray(value)) return { at, problem: 'is not a list' };
    const items = goTypeInfo(info.items);
    return firstViolation([...value.entries()], ([index, entry]) => checkValue(items, entry, `${at}[${index}]`));
  }
  const problem = scalarProblem(info, value);
  return problem === undefined ? undefined : { at, problem };
}

function scalarProblem({ type, goType }: GoTypeInfo, value: unknown): string | undefined {
  switch (type) {
    case 'string':
      if (typeof value !== 'string') return 'is not a string';
      return goType === 'time.Time' && parseTimestamp(value) === undefined ? 'is not a time' : undefined;
    case 'boolean':
      return typeof value === 'boolean' ? undefined : 'is not a boolean';
    case 'number':
      return Number.isFinite(value) ? undefined : 'is not a number';
    default:
      return isInteger(value, goType ?? 'int64') ? undefined : 'is not an integer in the allowed range';
  }
}

function isInteger(value: unknown, goType: GoType): boolean {
  const isIntegral = typeof value === 'bigint' || (typeof value === 'number' && Number.isSafeInteger(value));
  const [min, max] = integerRange(goType);
  return isIntegral && value >= min && value <= max;
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}

function firstViolation<T>(
  items: readonly T[],
  check: (item: T) => SchemaViolation | undefined,
): SchemaViolation | undefined {
  for (const item of items) {
    const found = check(item);
    if (found !== undefined) return found;
  }
  return undefined;
}
