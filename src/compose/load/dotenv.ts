import { fail, type Location } from '../diagnostics.ts';
import { cut, withUnixLineEnds } from '../records.ts';
import { interpolate } from './interpolate.ts';
import { templateOf } from './templates.ts';
import type { Scope } from './tree.ts';
import {
  type Lookup,
  PREVIEW_VARIABLE,
  trustedVariable,
  type Variable,
  type VariableMap,
  withFallback,
} from './variables.ts';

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
 * @param peek The same as `lookup`, but it does not count as a use of the variable.
 */
export function parseDotenv(
  file: TextFile,
  earlier: VariableMap,
  lookup: Lookup,
  scope: Scope,
  peek = lookup,
): VariableMap {
  const variables = new Map<string, Variable>();
  const text = withUnixLineEnds(file.text);
  const source = { kind: 'file', path: file.path } as const;
  const earlierLine: Lookup = (name) => variables.get(name) ?? earlier.get(name);
  const substitute = (written: string, at: Location): Variable => {
    const read = new Set<string>();
    const visible: Lookup = (name) => {
      read.add(name);
      return withFallback(lookup(name), earlierLine(name));
    };
    const result = interpolate(written, visible, at, scope);
    const fallbackOf: Lookup = (name) => fallbackFor(name, peek(name), earlierLine(name), read.has(name));
    return { ...result, source, template: templateOf(written, fallbackOf, at, scope) };
  };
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
      const inherited = inherit(name, lookup, start, scope);
      if (inherited !== undefined) variables.set(name, inherited);
      continue;
    }
    const at = { ...start, key: name };
    const mark = take(/["']/y);
    if (mark === '') {
      const [value] = cut(take(/[^\n]*/y), ' #');
      variables.set(name, substitute(value.trimEnd(), at));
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
    variables.set(name, isLiteral ? trustedVariable(value, source) : substitute(value, at));
  }
  return variables;
}

/** Returns the variables of a file with `format: raw`, in which quotes and dollar signs have no meaning. */
export function parseRawEnv(file: TextFile, lookup: Lookup, scope: Scope): VariableMap {
  const variables = new Map<string, Variable>();
  for (const [index, line] of withUnixLineEnds(file.text).split('\n').entries()) {
    const at = { file: file.name, line: index + 1, key: '' };
    scope.budget.spend('values', 1, at);
    const statement = line.trimStart();
    if (statement === '' || statement.startsWith('#')) continue;
    const [name, value] = cut(statement, '=');
    if (!/^\S+$/.test(name)) fail(at, 'expected NAME=value, without spaces in the name');
    const variable =
      value === undefined
        ? inherit(name, lookup, at, scope)
        : trustedVariable(value, { kind: 'file', path: file.path });
    if (variable !== undefined) variables.set(name, variable);
  }
  return variables;
}

/** Returns the variable for a name that stands alone, which is a reference too. */
function inherit(name: string, lookup: Lookup, at: Location, scope: Scope): Variable | undefined {
  const variable = lookup(name);
  if (variable === undefined) return undefined;
  const fallbackOf = () => fallbackFor(name, variable, undefined, true);
  const isReferable = /^[A-Za-z_]\w*$/.test(name);
  return { ...variable, template: isReferable ? templateOf(`$${name}`, fallbackOf, at, scope) : undefined };
}

/**
 * Chooses what a reference means in later deployments, unless a stored variable has its name.
 *
 * @param outer The variable from outside the file, which the reference sees first.
 * @param line The earlier line with that name.
 * @param isRead It is false for a reference in a branch that was not taken, such as `$B` in `${A:-$B}`.
 */
function fallbackFor(name: string, outer: Variable | undefined, line: Variable | undefined, isRead: boolean) {
  // The shell and the stored variables override a line only for as long as they have a value.
  const isOverride = outer?.source.kind === 'shell' || outer?.source.kind === 'stored';
  const variable = isOverride ? (line ?? outer) : (outer ?? line);
  if (variable === undefined || variable.template !== undefined) return variable;
  const { kind } = variable.source;
  if (kind === 'file' || kind === 'kept') return variable;
  // The caller's environment leaves this machine only if the value depends on it.
  return kind !== 'stored' && isRead && name !== PREVIEW_VARIABLE ? variable : undefined;
}

function closingQuote(text: string, start: number, mark: string): number | undefined {
  for (let index = start; index < text.length; index++) {
    if (text[index] === '\\') index++;
    else if (text[index] === mark) return index;
  }
  return undefined;
}
