import type { Integer } from '../../model/index.ts';

/** Returns `{ [name]: value }`, or `{}` for `undefined`. The engine distinguishes absent fields from empty ones. */
export function optionalField<N extends string, V>(name: N, value: V | undefined): { readonly [K in N]?: V } {
  // TypeScript widens a computed key to string, but the only key is `name`.
  return value === undefined ? {} : ({ [name]: value } as { readonly [K in N]?: V });
}

export function nonEmpty<T>(items: readonly T[] | undefined): readonly T[] | undefined {
  return items === undefined || items.length === 0 ? undefined : items;
}

export function nonEmptyString(text: string | undefined): string | undefined {
  return text === '' ? undefined : text;
}

/** Returns the limit, or `undefined` if it is zero, which means unlimited in the Docker API. */
export function nonZero(value: Integer | undefined): Integer | undefined {
  return value === undefined || Number(value) === 0 ? undefined : value;
}
