import { fail, type Location } from '../diagnostics.ts';
import { cut } from '../records.ts';
import { interpolate } from './interpolate.ts';
import type { Scope } from './tree.ts';
import { type Lookup, trustedVariable, type Variable, type VariableMap, withFallback } from './variables.ts';

export interface TextFile {
  /** The name of the file in locations. */
  readonly name: string;
  /** The absolute path. */
  readonly path: string;
  readonly text: string;
}

const escapes: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
  '\\': '\\',
  // The value is interpolated afterward.
  $: '$$',
};

/**
 * Returns the variables of a file in the `.env` format of Compose. Errors do not repeat the file's text.
 *
 * @param earlier The variables of earlier files, which references see last.
 * @param lookup Provides the variables that references see first, and the value of a name that stands alone.
 */
export function parseDotenv(file: TextFile, earlier: VariableMap, lookup: Lookup, scope: Scope): VariableMap {
  const variables = new Map<string, Variable>();
  const { text, path } = file;
  const source = { kind: 'file', path } as const;
  const visible: Lookup = (name) => withFallback(lookup(name), variables.get(name) ?? earlier.get(name));
  let position = 0;
  let line = 1;
  const advanceTo = (end: number): string => {
    const skipped = text.slice(position, end);
    for (let index = skipped.indexOf('\n'); index !== -1; index = skipped.indexOf('\n', index + 1)) line++;
    position = end;
    return skipped;
  };
  const take = (pattern: RegExp): string => {
    pattern.lastIndex = position;
    return pattern.test(text) ? advanceTo(pattern.lastIndex) : '';
  };

  for (take(/\s*/y); position < text.length; take(/\s*/y)) {
    const start: Location = { file: file.name, line, key: '' };
    scope.budget.spend('values', 1, start);
    if (take(/#[^\n]*/y) !== '') continue;
    take(/export[ \t]+/y);
    const name = take(/[^=:\n]*/y).trimEnd();
    if (!/^[\p{L}\p{N}_.[\]-]+$/u.test(name))
      fail(start, 'expected NAME=value, with only letters, digits, "_", "." and "-" in the name');
    if (take(/[=:][^\S\n]*/y) === '') {
      const inherited = lookup(name);
      if (inherited !== undefined) variables.set(name, inherited);
      continue;
    }
    const at = { ...start, key: name };
    const mark = take(/["']/y);
    if (mark === '') {
      const [value] = cut(take(/[^\n]*/y), ' #');
      variables.set(name, { ...interpolate(value.trimEnd(), visible, at, scope), source });
      continue;
    }
    const body = advanceTo(closingQuote(text, position, mark) ?? fail(at, `the closing ${mark} is missing`));
    position++;
    const value = body.replace(/\\(0[0-3][0-7]{2}|[\s\S])/g, (sequence, code: string) => {
      if (code === mark) return mark;
      if (mark === "'") return sequence;
      return code.length > 1 ? String.fromCharCode(Number.parseInt(code, 8)) : (escapes[code] ?? sequence);
    });
    const isLiteral = mark === "'";
    variables.set(
      name,
      isLiteral ? trustedVariable(value, source) : { ...interpolate(value, visible, at, scope), source },
    );
  }
  return variables;
}

/** Returns the variables of a file with `format: raw`, in which quotes and dollar signs have no meaning. */
export function parseRawEnv(file: TextFile, lookup: Lookup, scope: Scope): VariableMap {
  const variables = new Map<string, Variable>();
  for (const [index, line] of file.text.split(/\r?\n/).entries()) {
    const at = { file: file.name, line: index + 1, key: '' };
    scope.budget.spend('values', 1, at);
    const statement = line.trimStart();
    if (statement === '' || statement.startsWith('#')) continue;
    const [name, value] = cut(statement, '=');
    if (!/^\S+$/.test(name)) fail(at, 'expected NAME=value, without spaces in the name');
    const variable = value === undefined ? lookup(name) : trustedVariable(value, { kind: 'file', path: file.path });
    if (variable !== undefined) variables.set(name, variable);
  }
  return variables;
}

function closingQuote(text: string, start: number, mark: string): number | undefined {
  for (let index = start; index < text.length; index++) {
    if (text[index] === '\\') index++;
    else if (text[index] === mark) return index;
  }
  return undefined;
}
