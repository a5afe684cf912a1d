import type { TSchema } from 'typebox';
import { parseTimestamp } from '../timestamp.ts';
import { factsOf, fieldsOf, type GoFacts, type GoType, integerRange } from './schema.ts';

/** Where a value has not the form of its schema. */
export interface Nonconformity {
  /** From the value on: `.Resources.NanoCPUs`, `[3]`; empty for the value itself. */
  readonly at: string;
  /** `is not a text` */
  readonly problem: string;
}

/**
 * The first place where a value that came from another machine, not as JSON, differs from what `decodeJson` makes of its schema;
 * `undefined` when it is nowhere. Absent fields are fine, and fields that the schema does not know are not looked at.
 */
export function nonconformity(schema: TSchema, value: unknown): Nonconformity | undefined {
  return differs(factsOf(schema), value, '');
}

function differs(facts: GoFacts, value: unknown, at: string): Nonconformity | undefined {
  if (facts.properties !== undefined) {
    if (!isRecord(value)) return { at, problem: 'is not an object' };
    for (const [name, field] of fieldsOf(facts)) {
      const found = value[name] === undefined ? undefined : differs(field, value[name], `${at}.${name}`);
      if (found !== undefined) return found;
    }
    return undefined;
  }
  if (facts.additionalProperties !== undefined) {
    if (!isRecord(value)) return { at, problem: 'is not an object' };
    const values = factsOf(facts.additionalProperties);
    return firstOf(Object.entries(value), ([name, entry]) => differs(values, entry, `${at}.${name}`));
  }
  if (facts.items !== undefined) {
    if (!Array.isArray(value)) return { at, problem: 'is not a list' };
    const items = factsOf(facts.items);
    return firstOf([...value.entries()], ([index, entry]) => differs(items, entry, `${at}[${index}]`));
  }
  const problem = scalarProblem(facts, value);
  return problem === undefined ? undefined : { at, problem };
}

function scalarProblem({ type, goType }: GoFacts, value: unknown): string | undefined {
  switch (type) {
    case 'string':
      if (typeof value !== 'string') return 'is not a text';
      return goType === 'time.Time' && parseTimestamp(value) === undefined ? 'is not a time' : undefined;
    case 'boolean':
      return typeof value === 'boolean' ? undefined : 'is not a boolean';
    case 'number':
      return Number.isFinite(value) ? undefined : 'is not a number';
    default:
      return isInteger(value, goType ?? 'int64') ? undefined : 'is not a whole number of its size';
  }
}

function isInteger(value: unknown, goType: GoType): boolean {
  const isWhole = typeof value === 'bigint' || (typeof value === 'number' && Number.isSafeInteger(value));
  const [least, most] = integerRange(goType);
  return isWhole && value >= least && value <= most;
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}

function firstOf<T>(items: readonly T[], check: (item: T) => Nonconformity | undefined): Nonconformity | undefined {
  for (const item of items) {
    const found = check(item);
    if (found !== undefined) return found;
  }
  return undefined;
}
