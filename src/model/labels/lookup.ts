import type { LabelScope } from '../errors.ts';
import { labelRegistry } from './registry.ts';
import type { LabelRule } from './rule.ts';
import type { LabelType } from './value-types.ts';

export type Labels = Readonly<Record<string, string>>;

type Registry = typeof labelRegistry;

/** The registered labels of a scope. */
export type LabelName<Scope extends LabelScope = LabelScope> = {
  [Name in keyof Registry]: Registry[Name]['scope'] extends Scope ? Name : never;
}[keyof Registry];

type Parsed<Name extends keyof Registry> = Registry[Name]['type'] extends LabelType<infer T> ? T : never;

/** The parsed value of a label. Only a label without a default can be `undefined`. */
export type LabelValue<Name extends keyof Registry> = Registry[Name] extends { readonly default: string }
  ? Parsed<Name>
  : Parsed<Name> | undefined;

const rules: Readonly<Record<string, LabelRule>> = labelRegistry;

/** Splits `ruche.http.admin.host` into `ruche.http`, `admin` and `host`. A group name is a lowercase DNS label. */
const GROUPED_LABEL = /^(ruche\..+)\.([a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?)\.([^.]+)$/;

export const isReservedLabel = (label: string): boolean => label.startsWith('ruche.');

export interface LabelMatch {
  /** The label's key in the registry, which has no group name. */
  readonly name: string;
  readonly rule: LabelRule;
  readonly group?: string;
}

/** Finds the registry entry of a label as a user wrote it. Returns `undefined` if the label is unknown. */
export function findLabel(label: string): LabelMatch | undefined {
  const exact = Object.hasOwn(rules, label) ? rules[label] : undefined;
  if (exact !== undefined) return { name: label, rule: exact };
  const [, prefix, group, option] = GROUPED_LABEL.exec(label) ?? [];
  if (group === undefined) return undefined;
  const name = `${prefix}.${option}`;
  const rule = rules[name];
  return rule?.hasGroups ? { name, rule, group } : undefined;
}

/** Inserts a group name before the last part of a label. */
export function labelInGroup(name: string, group: string | undefined): string {
  if (group === undefined) return name;
  const lastDot = name.lastIndexOf('.');
  return `${name.slice(0, lastDot)}.${group}${name.slice(lastDot)}`;
}

/**
 * Returns the groups in which any label with a prefix is set, in sorted order. `undefined` stands for the labels without
 * a group name, and comes first.
 *
 * @example labelGroups({ 'ruche.http.host': 'a', 'ruche.http.admin.host': 'b' }, 'ruche.http') // [undefined, 'admin']
 */
export function labelGroups(labels: Labels | undefined, prefix: string): readonly (string | undefined)[] {
  const names = new Set<string>();
  let hasUnnamed = false;
  for (const label of Object.keys(labels ?? {})) {
    const match = label.startsWith(`${prefix}.`) ? findLabel(label) : undefined;
    if (!match?.rule.hasGroups) continue;
    if (match.group === undefined) hasUnnamed = true;
    else names.add(match.group);
  }
  const sorted = [...names].sort();
  return hasUnnamed ? [undefined, ...sorted] : sorted;
}

/**
 * Returns the parsed value of a service or cluster label, or its default. A group does not inherit the values of the
 * labels without a group name. Use `containerLabelValue` for a container label.
 */
export function labelValue<Name extends LabelName<'service' | 'cluster'>>(
  spec: { readonly Labels?: Labels | undefined },
  name: Name,
  group?: string,
): LabelValue<Name> {
  return parseLabel(spec.Labels, name, group);
}

/** Parses a label, regardless of its scope. Stored values are valid, but any other value counts as absent. */
export function parseLabel<Name extends keyof Registry>(
  labels: Labels | undefined,
  name: Name,
  group: string | undefined,
): LabelValue<Name> {
  const { type, default: defaultValue }: LabelRule = labelRegistry[name];
  const parse = (text: string | undefined) => (text === undefined ? undefined : type.parse(text));
  // The cast is safe, because the value comes from this label's own type, and a test parses every default.
  return (parse(labels?.[labelInGroup(name, group)]) ?? parse(defaultValue)) as LabelValue<Name>;
}
