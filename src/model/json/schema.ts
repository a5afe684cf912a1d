import { type Static, type TSchema, Unsafe } from 'typebox';

/**
 * A value of one of Go's 64-bit integer types. It is a `number` up to 2^53 and a `bigint` beyond that, so that client
 * values round-trip exactly. For arithmetic, use the model's accessors, which return plain numbers.
 */
export type Integer = number | bigint;

/** The Go type of a field. It determines what the decoder accepts and how its errors are worded. */
export type GoType =
  | 'string'
  | 'bool'
  | 'int'
  | 'int64'
  | 'uint64'
  | 'uint32'
  | 'uint16'
  | 'uint8'
  | 'float32'
  | 'float64'
  | 'time.Duration'
  | 'fs.FileMode'
  | '[]uint8'
  | 'time.Time';

/**
 * Controls when Go's encoder writes a field. By default (`omitempty`), a field is written unless it has its zero value.
 * A struct is then a pointer, and is written whenever it is set, even to `{}`.
 * - `always`: an absent field is written as its zero value. A map becomes `{}`, and a struct (not a pointer) has only
 *   its `always` fields.
 * - `pointer`: the field is written whenever it is set, even to zero.
 * - `nullable`: like `pointer`, but an absent field is written as `null`.
 */
export type Presence = 'always' | 'pointer' | 'nullable';

/** The JSON Schema keywords and Go-specific annotations that this module's builders put in a schema. */
export interface GoTypeInfo {
  readonly type: 'string' | 'boolean' | 'integer' | 'number' | 'array' | 'object';
  readonly goType?: GoType;
  /** The name of a named string type, such as `swarm.NodeRole`. */
  readonly goName?: string;
  /** The package-qualified struct name, such as `swarm.ServiceSpec`. */
  readonly goStruct?: string;
  readonly items?: TSchema;
  readonly additionalProperties?: TSchema;
  readonly properties?: Readonly<Record<string, TSchema>>;
  readonly presence?: Presence;
  /** Whether a single string is accepted in place of the list. */
  readonly acceptsSingleString?: boolean;
  /** The API minor version that added the field. It is removed from the requests and responses of older clients. */
  readonly since?: number;
  /** Like `since`, but only requests from older clients lose the field, as in Docker. All clients can read it. */
  readonly writableSince?: number;
}

/** Returns a schema's Go type information. The cast is safe, because all model schemas come from the builders below. */
export const goTypeInfo = (schema: TSchema): GoTypeInfo => schema as unknown as GoTypeInfo;

const fieldLists = new WeakMap<GoTypeInfo, ReadonlyArray<readonly [name: string, info: GoTypeInfo]>>();

/** Returns a struct schema's fields in order, or none for other schemas. Every API response uses this cached list. */
export function fieldsOf(info: GoTypeInfo): ReadonlyArray<readonly [name: string, info: GoTypeInfo]> {
  const cached = fieldLists.get(info);
  if (cached !== undefined) return cached;
  const fields = Object.entries(info.properties ?? {}).map(([name, schema]) => [name, goTypeInfo(schema)] as const);
  fieldLists.set(info, fields);
  return fields;
}

const integer = (goType: GoType) => Unsafe<Integer>({ type: 'integer', goType });
const smallInteger = (goType: GoType) => Unsafe<number>({ type: 'integer', goType });

/**
 * Schema builders for the objects that clients send. The schema is the only definition of an object: its TypeScript
 * type, decoder, canonical form, API representation and reference page are all derived from it. Any field of a Go
 * struct may be absent, so `struct` makes all fields optional. Fields are listed in the order in which Go encodes them.
 */
export const string = () => Unsafe<string>({ type: 'string', goType: 'string' });
export const bool = () => Unsafe<boolean>({ type: 'boolean', goType: 'bool' });
export const int = () => integer('int');
export const int64 = () => integer('int64');
export const uint64 = () => integer('uint64');
export const uint32 = () => smallInteger('uint32');
export const uint16 = () => smallInteger('uint16');
export const float32 = () => Unsafe<number>({ type: 'number', goType: 'float32' });
/** A duration in nanoseconds, as an int64. */
export const duration = () => integer('time.Duration');
/** Permission bits as a decimal integer. */
export const fileMode = () => smallInteger('fs.FileMode');
/** Binary data. It is stored as in JSON, as a padded base64 string in the standard alphabet. */
export const bytes = () => Unsafe<string>({ type: 'string', goType: '[]uint8', contentEncoding: 'base64' });
/** An RFC 3339 time with up to nine fractional digits. */
export const time = () => Unsafe<string>({ type: 'string', goType: 'time.Time', format: 'date-time' });
/** A named Go string type with known values. The decoder accepts any string, so that validation can report it. */
export const stringEnum = <const T extends readonly string[]>(goName: string, ...values: T) =>
  Unsafe<T[number]>({ type: 'string', goType: 'string', goName, examples: values });
export const list = <T extends TSchema>(items: T) => Unsafe<ReadonlyArray<Static<T>>>({ type: 'array', items });
/** A command, like Docker's `strslice`: a single string is decoded as a list with one element. */
export const stringOrList = () =>
  Unsafe<readonly string[]>({ type: 'array', items: string(), acceptsSingleString: true });
export const map = <T extends TSchema>(values: T) =>
  Unsafe<Readonly<Record<string, Static<T>>>>({ type: 'object', additionalProperties: values });

type Fields = Readonly<Record<string, TSchema>>;
type Struct<F extends Fields> = { readonly [K in keyof F]?: Static<F[K]> };

/** A Go struct. `goName` is its name in Go's errors, such as `ServiceSpec`, with the package unless that is `swarm`. */
export const struct = <F extends Fields>(goName: string, fields: F) =>
  Unsafe<Struct<F>>({
    type: 'object',
    goStruct: goName.includes('.') ? goName : `swarm.${goName}`,
    properties: fields,
  });

const annotate = <T extends TSchema>(schema: T, info: Partial<GoTypeInfo>) =>
  Unsafe<Static<T>>({ ...goTypeInfo(schema), ...info });

/** Marks a field that is encoded even when it is not set. */
export const always = <T extends TSchema>(schema: T) => annotate(schema, { presence: 'always' });
/** Marks a field that is a pointer in Go, so absent and zero are different. */
export const pointer = <T extends TSchema>(schema: T) => annotate(schema, { presence: 'pointer' });
/** Marks a pointer field that is encoded as `null` when absent. */
export const nullable = <T extends TSchema>(schema: T) => annotate(schema, { presence: 'nullable' });
/** Marks a field that was added in API version 1.`minor`. */
export const since = <T extends TSchema>(minor: number, schema: T) => annotate(schema, { since: minor });
/** Marks a field that clients can only set from API version 1.`minor` on, but that all clients can read. */
export const writableSince = <T extends TSchema>(minor: number, schema: T) =>
  annotate(schema, { writableSince: minor });

const signed = (bits: bigint) => [-(2n ** (bits - 1n)), 2n ** (bits - 1n) - 1n] as const;
const unsigned = (bits: bigint) => [0n, 2n ** bits - 1n] as const;
const ranges = new Map<GoType, readonly [bigint, bigint]>([
  ['int', signed(64n)],
  ['int64', signed(64n)],
  ['time.Duration', signed(64n)],
  ['uint64', unsigned(64n)],
  ['uint32', unsigned(32n)],
  ['fs.FileMode', unsigned(32n)],
  ['uint16', unsigned(16n)],
  ['uint8', unsigned(8n)],
]);

/** Returns the minimum and maximum values of a Go integer type. */
export function integerRange(goType: GoType): readonly [min: bigint, max: bigint] {
  return ranges.get(goType) ?? signed(64n);
}

/** Reports whether a field has any value other than zero. Go clients send the zero values of the fields that they do not use. */
export function isSet(value: unknown): boolean {
  return typeof value === 'object' && value !== null ? Object.values(value).some(isSet) : Boolean(value);
}
