/** The options that add attributes to each log line. `docker logs --details` shows the attributes. */
export const LOG_ATTRIBUTE_OPTIONS: readonly string[] = ['tag', 'labels', 'labels-regex', 'env', 'env-regex'];

interface OptionRule {
  readonly expected: string;
  readonly accepts: (value: string) => boolean;
}

const size: OptionRule = { expected: 'a size such as 10m', accepts: (value) => parseLogSize(value) !== undefined };

/** The other options of the `json-file` and `local` drivers. */
const rules: ReadonlyMap<string, OptionRule> = new Map([
  ['max-size', size],
  ['max-file', { expected: 'a number of 1 or more', accepts: (value) => /^\d+$/.test(value) && Number(value) >= 1 }],
  ['compress', { expected: 'true or false', accepts: (value) => parseLogFlag(value) !== undefined }],
  ['mode', { expected: 'blocking or non-blocking', accepts: (value) => /^((non-)?blocking)?$/.test(value) }],
  ['max-buffer-size', size],
]);

/** Parses a size such as `10m` or `1.5GB` as bytes. Returns `undefined` unless the size is positive. */
export function parseLogSize(text: string): number | undefined {
  const [, digits, unit = ''] = /^(\d+(?:\.\d+)?) ?([kmgt]?)i?b?$/.exec(text.trim().toLowerCase()) ?? [];
  const bytes = Math.floor(Number(digits) * 1024 ** ['', 'k', 'm', 'g', 't'].indexOf(unit));
  return bytes > 0 ? bytes : undefined;
}

/** Parses a boolean in the spellings that Docker accepts. */
export function parseLogFlag(text: string): boolean | undefined {
  if (/^(1|t|true)$/i.test(text)) return true;
  return /^(0|f|false)$/i.test(text) ? false : undefined;
}

/** Returns the reason why the `json-file` and `local` drivers cannot use these options, or `undefined`. */
export function fileLogOptionsProblem(options: Readonly<Record<string, string>>): string | undefined {
  for (const [name, value] of Object.entries(options)) {
    if (LOG_ATTRIBUTE_OPTIONS.includes(name)) continue;
    const rule = rules.get(name);
    if (rule === undefined)
      return `unknown log option ${name}: the json-file and local drivers support ${[...rules.keys(), ...LOG_ATTRIBUTE_OPTIONS].join(', ')}`;
    if (!rule.accepts(value))
      return `invalid value ${JSON.stringify(value)} for log option ${name}: use ${rule.expected}`;
  }
  if (options['max-buffer-size'] !== undefined && options.mode !== 'non-blocking')
    return 'log option max-buffer-size requires mode=non-blocking';
  if (parseLogFlag(options.compress ?? '') === true && Number(options['max-file']) === 1)
    return 'log option compress requires a max-file of 2 or more, because only rotated files are compressed';
  return undefined;
}
