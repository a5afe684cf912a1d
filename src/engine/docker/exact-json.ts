/**
 * Parses JSON without losing the precision of large integers. Docker sends nanosecond timestamps and 64-bit limits, so
 * integers beyond 2^53 become `bigint` values.
 */
export function parseExact(text: string): unknown {
  // A reviver makes parsing ten times slower, so use it only if the text contains 16 consecutive digits.
  return /[0-9]{16}/.test(text) ? JSON.parse(text, keepLargeIntegers) : JSON.parse(text);
}

function keepLargeIntegers(_key: string, value: unknown, context?: { readonly source?: string }): unknown {
  if (typeof value !== 'number' || Number.isSafeInteger(value)) return value;
  const source = context?.source ?? '';
  return /^-?[0-9]+$/.test(source) ? BigInt(source) : value;
}
