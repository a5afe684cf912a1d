import type { Privilege } from '../access/grant.ts';
import type { Feature } from '../cluster/feature-level.ts';
import { type LabelScope, modelError } from '../errors.ts';
import { editDistance, nearestName } from '../names.ts';
import { findLabel, isReservedLabel, type Labels, labelInGroup } from './lookup.ts';
import { labelRegistry } from './registry.ts';
import { type LabelRule, OFF } from './rule.ts';

/** Only this many characters of an unknown label are compared with the known ones, which bounds the work. */
const MAX_COMPARED_LENGTH = 100;

/** Any word can be the name of a group, so a label in a group is suggested only if it needs at most this many edits. */
const MAX_GROUPED_DISTANCE = 2;

const isOff = (rule: LabelRule, value: string) => rule.canBeOff === true && value === OFF;

/** Throws if a `ruche.` label is unknown, belongs to another scope, or has an invalid value. */
export function checkLabels(labels: Labels | undefined, scope: LabelScope): void {
  for (const [label, value] of Object.entries(labels ?? {})) {
    const rule = findLabel(label)?.rule;
    if (rule?.scope === scope) {
      if (!isOff(rule, value) && rule.type.parse(value) === undefined)
        throw modelError('label-value-invalid', {
          label,
          value,
          expected: rule.type.expected,
          reason: rule.type.explain?.(value),
        });
    } else if (isReservedLabel(label)) {
      if (rule !== undefined) throw modelError('label-wrong-scope', { label, found: scope, expected: rule.scope });
      throw modelError('label-unknown', { label, nearest: nearestLabel(label, scope) });
    } else if (scope === 'service' && findMisspelledLabel(label) !== undefined) {
      throw modelError('label-unknown', { label, nearest: findMisspelledLabel(label) });
    }
  }
}

/** Throws `label-unknown` if a label of a service or its containers has the prefix `ruche.` but is not defined. */
export function checkLabelIsKnown(label: string): void {
  if (isReservedLabel(label) && findLabel(label) === undefined)
    throw modelError('label-unknown', { label, nearest: nearestLabel(label, 'service') });
}

/** Returns the label that a key such as `Ruche.volume.standby` was meant to be. Without its prefix, it would be ignored. */
export function findMisspelledLabel(label: string): string | undefined {
  const [, prefix, rest] = /^([a-z]{4,6})[._-](.*)$/.exec(label.toLowerCase()) ?? [];
  if (isReservedLabel(label) || prefix === undefined || !resemblesRuche(prefix)) return undefined;
  const intended = [`ruche.${rest}`, `ruche.${rest?.replaceAll('_', '.')}`];
  return intended.find((name) => findLabel(name) !== undefined);
}

/** Reports whether a word is the product's name in any case, or has one typing mistake. */
export function resemblesRuche(word: string): boolean {
  const lowered = word.toLowerCase();
  const hasSameLetters = [...lowered].sort().join('') === 'cehru';
  return word.length <= 'ruche'.length + 1 && (hasSameLetters || editDistance(lowered, 'ruche') <= 1);
}

/** A Compose file can have the labels of a service and of its containers in either place, so both are candidates there. */
function nearestLabel(label: string, scope: LabelScope): string | undefined {
  const scopes: readonly LabelScope[] =
    scope === 'service' || scope === 'container' ? ['service', 'container'] : [scope];
  const candidates = Object.entries(labelRegistry)
    .filter(([name, rule]) => scopes.includes(rule.scope) && isReservedLabel(name))
    .map(([name]) => name);
  const compared = label.slice(0, MAX_COMPARED_LENGTH);
  const inGroup = candidates
    .map((name) => labelInGroup(name, compared.split('.').at(-2)))
    .filter((name) => findLabel(name) !== undefined && editDistance(compared, name) <= MAX_GROUPED_DISTANCE);
  return nearestName(compared, [...candidates, ...inGroup]);
}

/** Yields the labels of a scope that need a feature level. */
export function* labelFeatures(labels: Labels | undefined, scope: LabelScope): Generator<Feature> {
  for (const label of Object.keys(labels ?? {})) {
    const rule = findLabel(label)?.rule;
    if (rule?.scope === scope && rule.level !== undefined) yield { name: `the label ${label}`, level: rule.level };
  }
}

/** Returns the privileges that an operator needs in order to set a label. The label need not be known or valid. */
export function labelPrivileges(label: string, value: string): readonly Privilege[] {
  if (!isReservedLabel(label)) return [];
  const match = findLabel(label);
  if (match === undefined) return [`label:${label}`];
  const { privilege } = match.rule;
  if (privilege === 'none') return [];
  // The privilege omits the group name, so that one grant covers all groups.
  if (privilege === 'label') return [`label:${match.name}`];
  if (typeof privilege === 'string') return [privilege];
  return privilege.valuesOf(value).map((covered) => `${privilege.name}:${covered}` as const);
}
