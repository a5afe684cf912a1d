import { resemblesRuche } from '../../model/index.ts';
import { fail, quote, suggestion } from '../diagnostics.ts';
import { cut, isEmpty } from '../records.ts';
import {
  entriesOf,
  isNull,
  itemsOf,
  listTree,
  mappingTree,
  plainValue,
  type Scope,
  scalarTree,
  type Tree,
  textOf,
} from './tree.ts';

/**
 * The rules for one kind of value in a Compose file. Each file is expanded on its own, then the files are merged, and
 * then the result is read. Defaults and required keys therefore belong to `read`.
 */
export interface Field<T> {
  /** Validates a value and returns its long form. */
  expand(tree: Tree, scope: Scope): Tree;
  /** Merges two long forms. */
  merge(base: Tree, override: Tree): Tree;
  read(tree: Tree): T;
  /** Whether a mapping leaves the value out, as `docker compose config` does with most zero values. */
  isOmitted(value: T): boolean;
  /** If this is not set, the methods never see null: a null leaves an earlier value alone, and is otherwise an error. */
  readonly acceptsNull?: true;
  /** The fixed keys of the mapping, or of the mappings in the list or record. A test lists the whole schema with them. */
  readonly keys?: Fields | undefined;
}

export type ValueOf<F> = F extends Field<infer T> ? T : never;

export function expandField(field: Field<unknown>, tree: Tree, scope: Scope): Tree {
  if (tree.tag === 'reset' || (isNull(tree) && !field.acceptsNull)) return tree;
  const expanded = field.expand(tree, scope);
  return tree.tag === undefined ? expanded : { ...expanded, tag: tree.tag };
}

/** The base must have no tags. The result keeps those of the override, so that they also apply to earlier files. */
export function mergeField(field: Field<unknown>, base: Tree | undefined, override: Tree): Tree {
  if (base === undefined || isNull(base) || override.tag !== undefined) return override;
  return isNull(override) && !field.acceptsNull ? base : field.merge(base, override);
}

export function readField<T>(field: Field<T>, tree: Tree): T {
  if (isNull(tree) && !field.acceptsNull) fail(tree.at, 'the value is missing; add one, or remove the key');
  return field.read(tree);
}

export function failType(tree: Tree, expected: string): never {
  if (tree.kind !== 'scalar') fail(tree.at, `expected ${expected}, but found a ${tree.kind}`);
  fail(tree.at, `expected ${expected}, but found ${quote(textOf(tree) ?? 'null')}`);
}

/** Keeps zero values. */
export function kept<T>(field: Field<T>): Field<T> {
  return { ...field, isOmitted: () => false };
}

export function omittedIf<T>(field: Field<T>, isOmitted: (value: T) => boolean): Field<T> {
  return { ...field, isOmitted };
}

/** Makes a later value replace an earlier one completely. */
export function replaced<T>(field: Field<T>): Field<T> {
  return { ...field, merge: (_base, override) => override };
}

/** Converts the short forms of a value before the field sees it. `toLongForm` returns other forms unchanged. */
export function withShortForm<T>(field: Field<T>, toLongForm: (tree: Tree, scope: Scope) => Tree): Field<T> {
  return { ...field, expand: (tree, scope) => field.expand(toLongForm(tree, scope), scope) };
}

/** Post-processes the value that a field reads. */
export function refined<T>(field: Field<T>, refine: (value: T, tree: Tree) => T): Field<T> {
  return { ...field, read: (tree) => refine(field.read(tree), tree) };
}

/** Allows null, which stands for no settings and therefore keeps earlier ones. */
export function nullable<T>(field: Field<T>): Field<T | null> {
  return {
    acceptsNull: true,
    keys: field.keys,
    expand: (tree, scope) => (isNull(tree) ? tree : field.expand(tree, scope)),
    merge: (base, override) => (isNull(override) ? base : field.merge(base, override)),
    read: (tree) => (isNull(tree) ? null : field.read(tree)),
    isOmitted: (value) => value === null || field.isOmitted(value),
  };
}

/** Like `nullable`, for a key of a struct, which leaves the null out. */
export function optional<T>(field: Field<T>): Field<T> {
  return nullable(field) as Field<T>;
}

/** An `x-` extension, or another value without a schema. */
export const anything: Field<unknown> = {
  acceptsNull: true,
  expand: (tree) => tree,
  merge(base, override) {
    if (base.kind === 'mapping' && override.kind === 'mapping') return mergeEntries(base, override, () => anything);
    if (base.kind === 'list' && override.kind === 'list') return listTree(base.at, appendNew(base, override));
    return isNull(override) ? base : override;
  },
  read: plainValue,
  isOmitted: () => false,
};

/**
 * A list. A later file appends its new items to it.
 *
 * @param identify Returns the identity of an item in its long form. An item replaces an earlier one with that identity.
 */
export function list<T>(item: Field<T>, identify?: (item: Tree) => string): Field<readonly T[]> {
  const distinct = (items: readonly Tree[]) =>
    identify === undefined ? items : [...new Map(items.map((tree) => [identify(tree), tree])).values()];
  return {
    keys: item.keys,
    expand(tree, scope) {
      if (tree.kind !== 'list') failType(tree, 'a list');
      return listTree(tree.at, distinct(tree.items.map((each) => expandField(item, each, scope))));
    },
    merge: (base, override) =>
      listTree(override.at, identify ? distinct([...itemsOf(base), ...itemsOf(override)]) : appendNew(base, override)),
    read: (tree) => itemsOf(tree).map((each) => readField(item, each)),
    isOmitted: isEmpty,
  };
}

/** Appends the items that the base does not have yet. */
function appendNew(base: Tree, override: Tree): Tree[] {
  const serialize = (item: Tree) => JSON.stringify(plainValue(item));
  const existing = new Set(itemsOf(base).map(serialize));
  return [...itemsOf(base), ...itemsOf(override).filter((item) => !existing.has(serialize(item)))];
}

/** Accepts a single value in place of a list. */
export function oneOrMore<T>(field: Field<readonly T[]>): Field<readonly T[]> {
  return withShortForm(field, (tree) => (tree.kind === 'scalar' ? listTree(tree.at, [tree]) : tree));
}

/** A mapping whose keys the user chooses. */
export function record<T>(value: Field<T>): Field<Readonly<Record<string, T>>> {
  return {
    keys: value.keys,
    expand: (tree, scope) => expandEntries(tree, scope, () => value),
    merge: (base, override) => mergeEntries(base, override, () => value),
    read: (tree) => Object.fromEntries([...entriesOf(tree)].map(([key, each]) => [key, readField(value, each)])),
    isOmitted: isEmpty,
  };
}

/** A mapping whose keys are the names of services, networks, volumes and so on. */
export function named<T>(value: Field<T>): Field<Readonly<Record<string, T>>> {
  return withShortForm(record(value), (tree) => {
    for (const [name, { at }] of entriesOf(tree))
      if (!/^[\w.-]+$/.test(name)) fail(at, 'a name may contain only letters, digits, ".", "_" and "-"');
    return tree;
  });
}

/** A mapping that can also be written as a list of `KEY=value`. A `KEY` alone has the value null. */
export function keyValues<T>(value: Field<T>): Field<Readonly<Record<string, T>>> {
  return withShortForm(record(value), (tree) => {
    if (tree.kind === 'scalar') fail(tree.at, 'expected a mapping or a list of KEY=value');
    if (tree.kind === 'mapping') return tree;
    const entries = tree.items.map((item) => {
      if (item.kind !== 'scalar' || typeof item.value !== 'string')
        fail(item.at, 'expected KEY=value; put the item in quotes if it contains ": "');
      const [key, text = null] = cut(item.value, '=');
      return [key, scalarTree(item.at, text)] as const;
    });
    return mappingTree(tree.at, entries);
  });
}

type Fields = Readonly<Record<string, Field<unknown>>>;

type Struct<F extends Fields, Present extends keyof F> = { readonly [K in keyof F]?: ValueOf<F[K]> } & {
  readonly [K in Present]: ValueOf<F[K]>;
};

interface StructOptions<F extends Fields, Present extends keyof F> {
  /** The keys that always have a value, from the file or from `defaults`. */
  readonly required?: readonly Present[];
  readonly defaults?: { readonly [K in keyof F]?: ValueOf<F[K]> };
  /** Advice for keys that people often write here by mistake. */
  readonly advice?: (key: string) => string | undefined;
}

/** A mapping with fixed keys and `x-` extensions. The extensions are in the value, although its type hides them. */
export function struct<F extends Fields, Present extends keyof F & string = never>(
  fields: F,
  { required = [], defaults = {}, advice }: StructOptions<F, Present> = {},
): Field<Struct<F, Present>> {
  const known = new Map(Object.entries(fields));
  const requiredKeys = new Set<string>(required);
  const fieldOf = (key: string, { at }: Tree): Field<unknown> => {
    const field = known.get(key);
    if (field !== undefined) return field;
    const special = advice?.(key);
    if (special !== undefined) fail(at, `unknown key; ${special}`);
    if (key === 'x-ruche')
      fail(at, 'unknown key; it belongs at the top of the file, and labels set the same for one service');
    if (key.startsWith('x-') && resemblesRuche(key.slice(2))) fail(at, 'unknown key; did you mean "x-ruche"?');
    if (key.startsWith('x-')) return anything;
    const fallback = known.size <= 12 ? `; the keys here are ${[...known.keys()].join(', ')}` : '';
    return fail(at, `unknown key${suggestion(key, known.keys(), fallback)}`);
  };
  return {
    keys: fields,
    expand: (tree, scope) => expandEntries(tree, scope, fieldOf),
    merge: (base, override) => mergeEntries(base, override, fieldOf),
    read(tree) {
      // The keys are known ones and extensions, so none of them is `__proto__`.
      const result: Record<string, unknown> = { ...defaults };
      for (const [key, each] of entriesOf(tree)) {
        const field = fieldOf(key, each);
        const value = readField(field, each);
        if (requiredKeys.has(key) || !field.isOmitted(value)) result[key] = value;
      }
      for (const key of required) if (result[key] === undefined) fail(tree.at, `the key "${key}" is required`);
      return result as Struct<F, Present>;
    },
    isOmitted: () => false,
  };
}

type FieldOfKey = (key: string, value: Tree) => Field<unknown>;

function expandEntries(tree: Tree, scope: Scope, fieldOf: FieldOfKey): Tree {
  if (tree.kind !== 'mapping') failType(tree, 'a mapping');
  return mappingTree(
    tree.at,
    [...tree.entries].map(([key, value]) => [key, expandField(fieldOf(key, value), value, scope)]),
  );
}

function mergeEntries(base: Tree, override: Tree, fieldOf: FieldOfKey): Tree {
  const entries = new Map(entriesOf(base));
  for (const [key, value] of entriesOf(override))
    entries.set(key, mergeField(fieldOf(key, value), entries.get(key), value));
  return mappingTree(override.at, entries);
}
