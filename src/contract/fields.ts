import * as Type from 'typebox';

const described = (description?: string) => (description === undefined ? {} : { description });
export const text = (description?: string) => Type.String(described(description));
export const integer = (description?: string) => Type.Integer(described(description));
export const flag = (description?: string) => Type.Boolean(described(description));
export const time = (description?: string) => Type.String({ format: 'date-time', ...described(description) });
export const list = <T extends Type.TSchema>(items: T, description?: string) =>
  Type.Array(items, described(description));
export const oneOf = <const T extends string>(...values: T[]) => Type.Unsafe<T>({ type: 'string', enum: values });
/** The title becomes the name of the schema in the OpenAPI description. */
export const named = <T extends Type.TProperties>(title: string, properties: T, description?: string) =>
  Type.Object(properties, { title, ...described(description) });
export const emptySchema = Type.Object({});
export const binary = Type.String({ format: 'binary' });
/** The content type of a stream with one JSON document on each line. */
export const JSON_LINES = 'application/x-ndjson';
