/**
 * Removes confidential text from a bug report. A report has no specs, secrets or container logs to begin with, but an error
 * message can quote them.
 */
import { withoutCommandOutput } from '../../model/index.ts';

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
];

/**
 * Returns a function that copies a JSON value without its confidential parts.
 *
 * @param variables Entries of the form `NAME=value`, whose values are hidden wherever they occur.
 */
export function createRedactor(variables: readonly string[]): (value: unknown) => unknown {
  // A value can contain a shorter one.
  const values = [...new Set(variables.flatMap(valueToHide))].sort((a, b) => b.length - a.length);

  function redactText(original: string): string {
    let text = withoutCommandOutput(original);
    for (const value of values) text = text.replaceAll(value, MASK);
    for (const pattern of patterns) text = text.replace(pattern, `$1${MASK}`);
    return text;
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

function valueToHide(variable: string): string[] {
  const [name = ''] = variable.split('=', 1);
  const value = variable.slice(name.length + 1);
  const minLength = CONFIDENTIAL_NAME.test(name) ? MIN_CONFIDENTIAL_LENGTH : MIN_VALUE_LENGTH;
  // Runtimes quote a value with escapes.
  return value.length < minLength ? [] : [value, JSON.stringify(value).slice(1, -1)];
}
