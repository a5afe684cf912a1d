/**
 * Returns `after` with every unchanged subtree replaced by the same object from `before`. Readers can then detect
 * changes with `===`, and unchanged data is in memory only once. Both arguments must be plain data, as the codec
 * produces it.
 */
export function withStructuralSharing<T extends object>(after: T, before: object | undefined): T {
  // Values taken from `before` equal those in `after`, so the type is preserved.
  return shared(after, before) as T;
}

function shared(after: unknown, before: unknown): unknown {
  if (Object.is(after, before)) return before;
  if (Array.isArray(after)) return Array.isArray(before) ? sharedList(after, before) : after;
  return isPlain(after) && isPlain(before) ? sharedFields(after, before) : after;
}

function sharedList(after: readonly unknown[], before: readonly unknown[]): readonly unknown[] {
  const list = after.map((item, index) => shared(item, before[index]));
  return list.length === before.length && list.every((item, index) => item === before[index]) ? before : list;
}

type Fields = Readonly<Record<string, unknown>>;

function sharedFields(after: Fields, before: Fields): Fields {
  let isSame = Object.keys(after).length === Object.keys(before).length;
  const fields = Object.entries(after).map(([name, value]): [string, unknown] => {
    if (!Object.hasOwn(before, name)) {
      isSame = false;
      return [name, value];
    }
    const sharedValue = shared(value, before[name]);
    if (sharedValue !== before[name]) isSame = false;
    return [name, sharedValue];
  });
  // `Object.fromEntries` creates own properties, even for a label named `__proto__`.
  return isSame ? before : Object.fromEntries(fields);
}

function isPlain(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}
