import { labError } from '../errors.ts';
import { findHost, type Host, type Lab } from './lab.ts';

/**
 * Parses groups of hosts such as `A B / C D E`. A `|` also separates groups, but it must be quoted in a shell. Hosts
 * that are not listed can still reach all other hosts.
 */
export function parseGroups(lab: Lab, words: readonly string[]): readonly (readonly Host[])[] {
  const groups = words
    .join(' ')
    .split(/[|/]/)
    .map((group) => group.split(/[\s,]+/).filter((name) => name !== ''));
  if (groups.length < 2 || groups.some((group) => group.length === 0)) throw labError('lab-groups-invalid');
  const names = groups.flat();
  const duplicate = names.find((name, at) => names.indexOf(name) !== at);
  if (duplicate !== undefined) throw labError('lab-name-invalid', { reason: `${duplicate} appears more than once` });
  return groups.map((group) => group.map((name) => findHost(lab, name)));
}

/** Returns the blocked (sender, receiver) pairs. A one-way partition drops only traffic to later groups. */
export function blockedPairs(groups: readonly (readonly Host[])[], isOneWay: boolean): (readonly [Host, Host])[] {
  return groups.flatMap((group, at) =>
    groups
      .filter((_, other) => (isOneWay ? other > at : other !== at))
      .flatMap((others) => group.flatMap((from) => others.map((to) => [from, to] as const))),
  );
}

/** Describes a partition for display after the word "partitioned". */
export function describePartition(groups: readonly (readonly Host[])[], isOneWay: boolean): string {
  const names = groups.map((group) => group.map(({ name }) => name).join(' '));
  return isOneWay ? `from ${names.join(' to ')}` : names.join(' / ');
}
