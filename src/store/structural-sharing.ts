/**
 * An object that comes out of the log, with the very parts of the one before it wherever both say the same: who asks whether a part
 * changed compares it with `===`, and what did not change is kept in memory once. Of plain data, as the codec makes it.
 */
export function withSharedParts<T extends object>(after: T, before: object | undefined): T {
  // What is taken of `before` equals what stands in `after`, so it is of the same type.
  return shared(after, before) as T;
}

function shared(after: unknown, before: unknown): unknown {
  if (Object.is(after, before)) return before;
  if (Array.isArray(after)) return Array.isArray(before) ? sharedList(after, before) : after;
  return isPlain(after) && isPlain(before) ? sharedFields(after, before) : after;
}

function sharedList(after: readonly unknown[], before: readonly unknown[]): readonly unknown[] {
  const list = after.map((item, at) => shared(item, before[at]));
  return list.length === before.length && list.every((item, at) => item === before[at]) ? before : list;
}

type Fields = Readonly<Record<string, unknown>>;

function sharedFields(after: Fields, before: Fields): Fields {
  let isSame = Object.keys(after).length === Object.keys(before).length;
  const fields = Object.entries(after).map(([name, value]): [string, unknown] => {
    if (!Object.hasOwn(before, name)) {
      isSame = false;
      return [name, value];
    }
    const part = shared(value, before[name]);
    if (part !== before[name]) isSame = false;
    return [name, part];
  });
  // As own fields, whatever a user's label is called.
  return isSame ? before : Object.fromEntries(fields);
}

function isPlain(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}
