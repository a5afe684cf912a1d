// Builders for the TypeBox schemas of RPC payloads. They produce plain JSON Schema with readonly TypeScript types.
import { Refine, type Static, type TSchema, type TUnsafe, Unsafe } from 'typebox';
import { findTypeMismatch } from '../../model/index.ts';

/** Limits the nesting of unstructured data to protect the stack. Specs need about 10 levels. */
const MAX_DEPTH = 40;

const SAFE_INTEGER = { type: 'integer', minimum: Number.MIN_SAFE_INTEGER, maximum: Number.MAX_SAFE_INTEGER };

/** Any string. `T` is for branded types. */
export const string = <T extends string = string>(limits: { minLength?: number; maxLength?: number } = {}) =>
  Unsafe<T>({ type: 'string', ...limits });
export const text = string();
export const nonEmpty = string({ minLength: 1 });
export const bool = Unsafe<boolean>({ type: 'boolean' });
export const integer = Unsafe<number>(SAFE_INTEGER);
export const count = Unsafe<number>({ ...SAFE_INTEGER, minimum: 0 });
/** An amount that may exceed the safe integers, in which case it is a bigint. */
export const amount = refined<number | bigint>(
  { description: 'an integer that is not negative', 'x-type': 'integer' },
  (value) => (typeof value === 'bigint' ? value >= 0n : Number.isInteger(value) && Number(value) >= 0),
);
export const bytes = refined<Uint8Array>({ description: 'binary data' }, (value) => value instanceof Uint8Array);

export const oneOf = <const T extends readonly unknown[]>(...values: T) => Unsafe<T[number]>({ enum: values });

export const list = <T extends TSchema>(items: T, maxItems?: number) =>
  Unsafe<readonly Static<T>[]>({ type: 'array', items, ...(maxItems !== undefined && { maxItems }) });

export const union = <T extends readonly TSchema[]>(description: string, ...anyOf: T) =>
  Unsafe<Static<T[number]>>({ description, anyOf });

type Fields = Readonly<Record<string, TSchema>>;
export type Flatten<T> = { [K in keyof T]: T[K] } & {};
type ObjectOf<R extends Fields, O extends Fields> = Flatten<
  { readonly [K in keyof R]: Static<R[K]> } & { readonly [K in keyof O]?: Static<O[K]> }
>;

/** An object with required and optional fields. Unknown fields are allowed, so that a newer peer can add some. */
export function object<R extends Fields, O extends Fields = Record<never, never>>(required: R, optional?: O) {
  const properties = { ...required, ...optional };
  return Unsafe<NoInfer<ObjectOf<R, O>>>({ type: 'object', required: Object.keys(required), properties });
}

/** Gives a schema the model's type. Compilation fails if the schema does not guarantee that type. */
export const typed = <T>(schema: TUnsafe<T>): TUnsafe<T> => schema;

/** A string that matches a pattern, which must be anchored at both ends. `T` is for branded types. */
export const matching = <T extends string = string>(description: string, pattern: RegExp) =>
  Unsafe<T>({ type: 'string', description, pattern: pattern.source });

/** An ID. It is safe in a path, in a URL and as an argument. */
export const identifier = <T extends string = string>() => matching<T>('an identifier', /^\w[\w.-]{0,127}$/);

/** A string in a format that JSON Schema cannot express. */
export const formatted = (description: string, isValid: (value: string) => boolean) =>
  refined<string>({ type: 'string', description }, (value) => typeof value === 'string' && isValid(value));

/** Data that was validated when it entered the store. It may only contain plain values, nested to a limited depth. */
export const plainObject = <T extends object>(schema: TSchema = { type: 'object' }) =>
  refined<T>({ ...schema, description: 'an object of plain data' }, (value) => isRecord(value) && isPlain(value, 0));

/**
 * Data that a node sends and managers store unchanged. It must be plain and match the model's schema, because invalid
 * data would otherwise fail on every manager that applies the log entry. `wire` restricts the values further, and it
 * must list every field, because `sanitize` removes the others.
 */
export const modelObject = <T extends object>(model: TSchema, wire: TSchema) =>
  refined<T>(
    // The model's schemas use Go's types, such as 64-bit integers, which a JSON Schema validator would reject.
    { ...wire, description: 'plain data that matches the API schema', 'x-model': model },
    (value) => isRecord(value) && isPlain(value, 0) && findTypeMismatch(model, value) === undefined,
  );

function refined<T>(schema: object, check: (value: unknown) => boolean): TUnsafe<T> {
  return Refine(Unsafe<T>(schema), check);
}

/** Whether the value is an object literal, as opposed to an array or a class instance. */
export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}

function isPlain(value: unknown, depth: number): boolean {
  if (depth > MAX_DEPTH) return false;
  switch (typeof value) {
    case 'string':
    case 'boolean':
      return true;
    case 'bigint':
      // MessagePack can decode larger integers, but the store cannot encode them.
      return BigInt.asIntN(64, value) === value || BigInt.asUintN(64, value) === value;
    case 'number':
      return Number.isFinite(value);
    default: {
      if (value === null || value instanceof Uint8Array) return true;
      const entries = Array.isArray(value) ? value : isRecord(value) ? Object.values(value) : undefined;
      return entries?.every((entry) => isPlain(entry, depth + 1)) ?? false;
    }
  }
}
