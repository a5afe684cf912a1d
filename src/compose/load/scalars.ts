import { formatDuration, parseDuration, parseSize } from '../../model/index.ts';
import { fail, quote, suggestion } from '../diagnostics.ts';
import { resolvePath } from '../files.ts';
import { type Field, failType } from './fields.ts';
import {
  changedAt,
  plainValue,
  type ScalarTree,
  type ScalarValue,
  type Scope,
  scalarTree,
  type Tree,
  textOf,
} from './tree.ts';
import { requireTrustedTree } from './trust.ts';

/** The longest text of a number, a size or a duration. */
const MAX_QUANTITY_LENGTH = 64;
/** The kernel's limit. */
const MAX_PATH_LENGTH = 4096;

/** @param convert Returns the canonical value, or `undefined` if the scalar is not what is `expected`. */
function scalar<T extends ScalarValue>(
  expected: string,
  convert: (text: string, tree: ScalarTree) => T | undefined,
  zero?: T,
): Field<T> {
  return {
    expand(tree) {
      const value = tree.kind === 'scalar' ? convert(textOf(tree) ?? '', tree) : undefined;
      return value === undefined ? failType(tree, expected) : scalarTree(tree.at, value);
    },
    merge: (_base, override) => override,
    read: (tree) => plainValue(tree) as T,
    isOmitted: (value) => value === zero,
  };
}

function quantity<T extends ScalarValue>(expected: string, parse: (text: string) => T | undefined, zero?: T): Field<T> {
  return scalar(expected, (text) => (text.length > MAX_QUANTITY_LENGTH ? undefined : parse(text)), zero);
}

export const string = scalar(
  'a string',
  (text, { at, value }) => (typeof value === 'string' ? value : fail(at, `expected a string; write ${quote(text)}`)),
  '',
);

/** A string that can also be written as a number or a boolean. */
export const stringified = scalar('a string or a number', (text) => text, '');

/** The value of a label or an option. Null stands for the empty string. */
export const textOrEmpty: Field<string> = { ...stringified, acceptsNull: true };

/** The value of an environment variable. Null stands for the value that the variable has outside. */
export const textOrNull: Field<string | null> = {
  ...scalar('a string or a number', (text, { value }) => (value === null ? null : text)),
  acceptsNull: true,
};

export function choice<const T extends string>(...values: readonly T[]): Field<T> {
  return scalar(`one of ${values.join(', ')}`, (text, { at }) => {
    const value = values.find((candidate) => candidate === text);
    return value ?? fail(at, `unknown value ${quote(text)}${suggestion(text, values, `; use ${values.join(', ')}`)}`);
  });
}

export function matching(pattern: RegExp, expected: string): Field<string> {
  return scalar(expected, (text) => (pattern.test(text) ? text : undefined), '');
}

export const boolean = quantity<boolean>(
  'true or false',
  (text) => {
    if (/^(true|y|yes|on)$/i.test(text)) return true;
    return /^(false|n|no|off)$/i.test(text) ? false : undefined;
  },
  false,
);

function parseInteger(text: string): number | undefined {
  return /^[-+]?\d+$/.test(text) ? Number(text) : undefined;
}

export const integer = quantity('an integer', parseInteger, 0);

export function integerInRange(min: number, max: number): Field<number> {
  const parse = (text: string) => {
    const value = parseInteger(text);
    return value !== undefined && value >= min && value <= max ? value : undefined;
  };
  return quantity(`an integer from ${min} to ${max}`, parse, 0);
}

export const count = integerInRange(0, 2 ** 32 - 1);

/** A number of devices, in which -1 stands for `all`. */
export const deviceCount = quantity('a number or "all"', (text) => (/^all$/i.test(text) ? -1 : parseInteger(text)), 0);

export const number = quantity(
  'a number',
  (text) => (/^[-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d{1,2})?$/i.test(text) ? Number(text) : undefined),
  0,
);

/** A number of bytes, as a decimal string. */
export const size = quantity('a size such as 512m or 2g', (text) => parseSize(text)?.toString(), '0');

/** A duration in Go's format, such as `1m30s`. Compose also accepts days and weeks. */
export const duration = quantity(
  'a duration such as 30s or 1m30s',
  (text) => {
    const nanoseconds = parseDuration(text);
    return nanoseconds === undefined ? undefined : formatDuration(nanoseconds);
  },
  '0s',
);

/** Permission bits, as an octal string such as `0440`. A quoted value is always octal. */
export const fileMode = scalar('an octal mode such as 0440', (text, { value }) => {
  const octal = typeof value === 'number' ? value.toString(8) : text;
  return /^[0-7]{1,11}$/.test(octal) ? `0${Number.parseInt(octal, 8).toString(8)}` : undefined;
});

/** The name of a variable, whose value is looked up in the scope of the file that names it. */
export const variableName: Field<string> = {
  ...string,
  expand(tree, scope) {
    const name = textOf(string.expand(tree, scope)) ?? '';
    requireTrustedTree(tree, 'a variable of your environment');
    const variableValue = scope.variables.get(name)?.value;
    return { ...scalarTree(tree.at, name), ...(variableValue !== undefined && { variableValue }) };
  },
};

/** Makes a path absolute. As in Compose, a path that is absolute already is not normalized. */
export function expandPath(tree: Tree, scope: Scope): Tree {
  const text = textOf(string.expand(tree, scope)) ?? '';
  if (text.length > MAX_PATH_LENGTH || text.includes('\0')) fail(tree.at, 'this is not a valid path');
  if (text === '' || /^(\/|\\\\|[a-zA-Z]:[\\/])/.test(text)) return scalarTree(tree.at, text);
  scope.budget.spend('bytes', scope.directory.length, tree.at);
  if (!text.startsWith('~'))
    return { ...scalarTree(tree.at, resolvePath(scope.directory, text)), relativeTo: 'project' };
  const home = scope.variables.get('HOME');
  if (!home?.value) fail(tree.at, '"~" needs the variable HOME; write an absolute path', 'missing-variable');
  scope.budget.spend('bytes', home.value.length, tree.at);
  const at = changedAt(tree.at, scope.causesOf('HOME', home));
  return { ...scalarTree(at, resolvePath(home.value, `./${text.slice(1)}`)), relativeTo: 'home' };
}

export const path: Field<string> = { ...string, expand: expandPath };

/** A directory, a Git repository, an image or another service. */
export const buildContext: Field<string> = {
  ...string,
  expand(tree, scope) {
    const isRemote = /:\/\/|^(service:|github\.com\/|git@)/.test(textOf(tree) ?? '');
    return isRemote ? string.expand(tree, scope) : expandPath(tree, scope);
  },
};
