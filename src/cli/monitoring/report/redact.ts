/**
 * Removes confidential text from a bug report. A report has no specs, secrets or container logs to begin with, but an error
 * message can quote them.
 */
import { withoutCommandOutput } from '../../../model/index.ts';

const MASK = '[hidden]';

/** Shorter values, such as `true` or `shop`, occur everywhere. They are hidden only if their variable looks confidential. */
const MIN_VALUE_LENGTH = 6;
const MIN_CONFIDENTIAL_LENGTH = 3;
const CONFIDENTIAL_NAME = /pass|secret|token|key|auth|credential|cookie/i;

/** Fields with the output of containers, or with variables. */
const OMITTED_FIELD = /^(Logs|Env|stdout)$/i;

/** The first group of each pattern is kept. */
const patterns = [
  /()-----BEGIN [A-Z ]*PRIVATE KEY-----[^-]*(?:-----END [A-Z ]*-----)?/g,
  /(SWM(?:TKN|KEY)-)[\w+/=-]+/g,
  /(\b(?:Bearer|Basic) )[\w+/=.-]{8,}/g,
  // The user information, the path and the query of a URL can each be a credential.
  /(:\/\/)[^\s/]+(?=@)/g,
  /(\bhttps?:\/\/[^\s/?]+[/?])[^\s"']+/g,
  /(\b[A-Z][A-Z0-9_]*=)(?:"[^"]*"|'[^']*'|\S+)/g,
  // The values are unknown on a worker and after a service is removed, so these find them by their place in a message.
  /("[\w.-]*=)(?:\\.|[^"\\])+/g,
  /((?:pass(?:word|wd)?|secret|token|key)=)[^\s,]+/gi,
];

/**
 * Returns a function that copies a JSON value without its confidential parts.
 *
 * @param variables Entries of the form `NAME=value`, whose values are hidden wherever they occur.
 */
export function createRedactor(variables: readonly string[]): (value: unknown) => unknown {
  const values = [...new Set(variables.flatMap(valueToHide))];

  function redactText(original: string): string {
    const text = withoutCommandOutput(original);
    let result = '';
    let position = 0;
    for (const { start, end } of confidentialRanges(text, values)) {
      if (start >= position) result += text.slice(position, start) + MASK;
      position = Math.max(position, end);
    }
    return result + text.slice(position);
  }

  function redact(value: unknown): unknown {
    if (typeof value === 'string') return redactText(value);
    if (Array.isArray(value)) return value.map(redact);
    if (typeof value !== 'object' || value === null) return value;
    const isHidden = (key: string) => OMITTED_FIELD.test(key) || CONFIDENTIAL_NAME.test(key);
    return Object.fromEntries(Object.entries(value).map(([key, child]) => [key, isHidden(key) ? MASK : redact(child)]));
  }
  return redact;
}

/** Returns the ranges to hide, in order. They can overlap, so replacing one first would keep another from being found. */
function confidentialRanges(text: string, values: readonly string[]): Array<{ start: number; end: number }> {
  const matches = patterns.flatMap((pattern) => [...text.matchAll(pattern)]);
  const ranges = matches.map((match) => {
    const [whole, kept = ''] = match;
    return { start: match.index + kept.length, end: match.index + whole.length };
  });
  for (const value of values)
    for (let start = text.indexOf(value); start >= 0; start = text.indexOf(value, start + 1))
      ranges.push({ start, end: start + value.length });
  return ranges.sort((a, b) => a.start - b.start);
}

function valueToHide(variable: string): string[] {
  const [name = ''] = variable.split('=', 1);
  const value = variable.slice(name.length + 1);
  const minLength = CONFIDENTIAL_NAME.test(name) ? MIN_CONFIDENTIAL_LENGTH : MIN_VALUE_LENGTH;
  // Runtimes quote a value with escapes.
  return value.length < minLength ? [] : [value, JSON.stringify(value).slice(1, -1)];
}
