/** Records and resolves the references in the variables that the cluster keeps. See docs/design/checkouts.md. */
import { COMMAND, fallbackKey, TEMPLATE_TEXT, type VariableTemplate } from '../../model/index.ts';
import { fail, type Location } from '../diagnostics.ts';
import { own } from '../records.ts';
import { interpolate } from './interpolate.ts';
import type { Scope } from './tree.ts';
import {
  type ClusterValue,
  type Lookup,
  PREVIEW_VARIABLE,
  trustedVariable,
  type Variable,
  type VariableSource,
  withFallback,
} from './variables.ts';

/** A fallback with more entries is replaced by its value, because a template could otherwise double with each line of a file. */
const MAX_FALLBACK_ENTRIES = 64;
/** The fallback of a variable that a text only tests, if that variable had a value. */
const ANY_VALUE = 'set';
/** Limits a chain of references, which is resolved by recursion. */
const MAX_CHAIN_LENGTH = 100;

/**
 * Returns the template of a text, or `undefined` if it has no references.
 *
 * @param fallbackOf Returns what a reference means unless a stored variable has its name.
 */
export function templateOf(text: string, fallbackOf: Lookup, at: Location, scope: Scope): VariableTemplate | undefined {
  const references = referencesOf(text);
  if (references.size === 0) return undefined;
  const template: Record<string, string> = { [TEMPLATE_TEXT]: text };
  for (const [name, needsValue] of references) {
    const variable = fallbackOf(name);
    if (variable === undefined) continue;
    const entries = fallbackEntries(variable, needsValue);
    scope.budget.spend('values', entries.length, at);
    for (const [key, fallback] of entries) template[fallbackKey(TEMPLATE_TEXT, name) + key] = fallback;
  }
  return template;
}

/** Returns the names that a text refers to, and whether it can contain their values. `${NAME:+text}` only tests for one. */
function referencesOf(text: string): Map<string, boolean> {
  const references = new Map<string, boolean>();
  for (const [, tested, substituted] of text.matchAll(/\$(?:\$|\{([A-Za-z_]\w*):?\+|\{?([A-Za-z_]\w*))/g)) {
    if (substituted !== undefined) references.set(substituted, true);
    if (tested !== undefined && !references.has(tested)) references.set(tested, false);
  }
  return references;
}

function fallbackEntries({ value, template = {} }: Variable, needsValue: boolean): [string, string][] {
  const entries = Object.entries(template);
  if (entries.length > 0 && entries.length <= MAX_FALLBACK_ENTRIES) return entries;
  // A value that is only tested may be a credential, which must not leave this machine.
  const literal = needsValue || value === '' ? value : ANY_VALUE;
  return [[TEMPLATE_TEXT, literal.split('$').join('$$')]];
}

/** The values that references have received, by the name that they refer to. */
type References = Map<string, string | undefined>;

/** Where some values from the cluster are kept. */
export interface Origin {
  readonly source: VariableSource;
  /** Names the source in an error, after the name of a variable. */
  readonly phrase: string;
  readonly at: Location;
}

export const STORED: Origin = {
  source: { kind: 'stored' },
  phrase: `with "${COMMAND.env}"`,
  at: { file: COMMAND.env, line: 0, key: '' },
};

/**
 * Turns the values from the cluster into variables. A reference sees `RUCHE_PREVIEW`, the stored variables and its own fallbacks.
 * This class has no access to anything else, so a kept value cannot read the caller's environment or files.
 */
export class ClusterVariables {
  readonly #values: ReadonlyMap<string, ClusterValue>;
  readonly #preview: Variable | undefined;
  readonly #scope: Scope;
  readonly #resolved = new Map<string, Variable>();
  /** The stored variables that are being resolved. Their references do not see them, so that `A=$A:b` gets its fallback. */
  readonly #pending = new Set<string>();
  /** The references of each stored variable. */
  readonly #storedReferences = new Map<string, References>();
  readonly #keptReferences: References = new Map();
  #chainLength = 0;

  /** @param scope Supplies the budget and receives the notes. Its variables are not used. */
  constructor(stored: ReadonlyMap<string, ClusterValue>, preview: string | undefined, scope: Scope) {
    this.#values = stored;
    this.#preview = preview === undefined ? undefined : trustedVariable(preview, { kind: 'project' });
    this.#scope = scope;
  }

  /** @throws `compose-rejected` for an invalid reference, or for a required variable without a value. */
  stored(): Map<string, Variable> {
    const variables = new Map<string, Variable>();
    for (const [name, value] of this.#values) variables.set(name, this.#resolveStored(name, value));
    return variables;
  }

  /**
   * @param file The location of the whole file.
   * @throws As `stored` does.
   */
  keptFile(values: ReadonlyMap<string, ClusterValue>, path: string, file: Location): Map<string, Variable> {
    const origin: Origin = { source: { kind: 'kept', path }, phrase: `in the deployed ${file.file}`, at: file };
    const variables = new Map<string, Variable>();
    for (const [name, value] of values) {
      const variable = this.#resolve(name, value, origin, this.#keptReferences);
      variables.set(name, { ...variable, template: value.template });
    }
    return variables;
  }

  /** Returns the names of the stored variables that reach a project, given those that it has used directly. */
  withReferenced(usedNames: readonly string[]): string[] {
    const names = new Set([...usedNames, ...this.#keptReferences.keys()]);
    // The loop also visits the names that it adds.
    for (const name of names) for (const other of this.#storedReferences.get(name)?.keys() ?? []) names.add(other);
    return [...this.#values.keys()].filter((name) => names.has(name));
  }

  /**
   * Returns the references of the kept files and of some stored variables, with the values that they have received.
   * A variable that was only tested is left out if it had a value, because that value was not kept.
   */
  references(storedNames: readonly string[]): Array<readonly [name: string, value: string | undefined]> {
    const ofStored = storedNames.flatMap((name) => [...(this.#storedReferences.get(name) ?? [])]);
    return [...this.#keptReferences, ...ofStored].filter(([, value]) => value !== ANY_VALUE);
  }

  #resolveStored(name: string, value: ClusterValue): Variable {
    const known = this.#resolved.get(name);
    if (known !== undefined) return known;
    const references: References = new Map();
    this.#pending.add(name);
    const variable = this.#resolve(name, value, STORED, references);
    this.#pending.delete(name);
    this.#storedReferences.set(name, references);
    this.#resolved.set(name, variable);
    return variable;
  }

  /** @param references Collects the references of the value. */
  #resolve(name: string, kept: ClusterValue, origin: Origin, references: References): Variable {
    const { template = {}, untrustedAuthors: authors } = kept;
    const { source } = origin;
    const at = { ...origin.at, key: name };
    const evaluate = (key: string): Variable | undefined => {
      const text = own(template, key);
      if (text === undefined) return undefined;
      if (++this.#chainLength > MAX_CHAIN_LENGTH)
        fail(at, `more than ${MAX_CHAIN_LENGTH} variables refer to each other in a chain`, 'too-large');
      const lookup = cached((other) => {
        const shared = this.#lookup(other);
        const needsFallback = shared?.trustedValue === undefined;
        const referenced = needsFallback ? withFallback(shared, evaluate(fallbackKey(key, other))) : shared;
        references.set(other, referenced?.value);
        return referenced;
      });
      const result = interpolate(text, lookup, at, this.#scope);
      this.#chainLength--;
      return { ...result, source };
    };
    const variable = evaluate(TEMPLATE_TEXT) ?? trustedVariable(kept.value, source);
    if (authors.length === 0) return variable;
    const changedBy = [{ name, origin: origin.phrase, authors }, ...variable.changedBy];
    return { ...variable, trustedValue: undefined, changedBy };
  }

  #lookup(name: string): Variable | undefined {
    if (name === PREVIEW_VARIABLE && this.#preview !== undefined) return this.#preview;
    const value = this.#values.get(name);
    return value === undefined || this.#pending.has(name) ? undefined : this.#resolveStored(name, value);
  }
}

function cached(lookup: Lookup): Lookup {
  const results = new Map<string, Variable | undefined>();
  return (name) => {
    if (!results.has(name)) results.set(name, lookup(name));
    return results.get(name);
  };
}
