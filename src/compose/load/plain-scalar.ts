import type { ScalarTree } from './tree.ts';

/** No longer text is a 64-bit number. */
const MAX_NUMBER_LENGTH = 400;
const INTEGER = /^([-+]?)(0[xX][\da-fA-F]+|0[oO][0-7]+|0[bB][01]+|0[0-7]*|[1-9]\d*)$/;
const FLOAT = /^[-+]?(\.\d+|\d+(\.\d*)?)([eE][-+]?\d+)?$/;

/**
 * Interprets an unquoted scalar as Go's YAML library does. That is YAML 1.2, in which `no` and `22:22` are strings, but
 * with the octal numbers (`0440`) and the underscores (`1_000`) of YAML 1.1.
 */
export function plainScalar(source: string): Pick<ScalarTree, 'value' | 'text'> {
  if (/^(|~|null|Null|NULL)$/.test(source)) return { value: null };
  if (/^(true|True|TRUE)$/.test(source)) return { value: true };
  if (/^(false|False|FALSE)$/.test(source)) return { value: false };
  if (source.length > MAX_NUMBER_LENGTH || !/^[-+.\d]/.test(source)) return { value: source };
  const digits = source.replaceAll('_', '');
  const [, sign, magnitude] = INTEGER.exec(digits) ?? [];
  if (magnitude !== undefined) {
    const unsigned = BigInt(magnitude.replace(/^0(?=\d)/, '0o'));
    const integer = sign === '-' ? -unsigned : unsigned;
    if (integer >= -(2n ** 63n) && integer < 2n ** 64n) return { value: Number(integer), text: String(integer) };
  }
  const float = FLOAT.test(digits) ? Number(digits) : Number.NaN;
  return Number.isFinite(float) ? { value: float, text: formatFloat(float) } : { value: source };
}

/** Formats a float as Go's `%v` does. */
function formatFloat(value: number): string {
  const [mantissa, exponent = ''] = value.toExponential().split('e');
  if (Number(exponent) >= -4 && Number(exponent) < 6) return String(value);
  return `${mantissa}e${exponent.charAt(0)}${exponent.slice(1).padStart(2, '0')}`;
}
