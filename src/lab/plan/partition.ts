import { labError } from '../errors.ts';
import { type Host, hostOf, type Lab } from './lab.ts';

/**
 * Groups of hosts, as in `A B / C D E`; `|` parts them too, which a shell takes for itself unless it is quoted. A host that is not named
 * reaches all others.
 */
export function parseGroups(lab: Lab, words: readonly string[]): readonly (readonly Host[])[] {
  const groups = words
    .join(' ')
    .split(/[|/]/)
    .map((group) => group.split(/[\s,]+/).filter((name) => name !== ''));
  if (groups.length < 2 || groups.some((group) => group.length === 0)) throw labError('lab-groups-wrong');
  const names = groups.flat();
  const twice = names.find((name, at) => names.indexOf(name) !== at);
  if (twice !== undefined) throw labError('lab-names-wrong', { why: `${twice} comes twice` });
  return groups.map((group) => group.map((name) => hostOf(lab, name)));
}

/** Who does not reach whom, sender first. One way: what a group sends to those named after it is lost, the other direction arrives. */
export function partedPairs(groups: readonly (readonly Host[])[], isOneWay: boolean): (readonly [Host, Host])[] {
  return groups.flatMap((group, at) =>
    groups
      .filter((_, other) => (isOneWay ? other > at : other !== at))
      .flatMap((others) => group.flatMap((from) => others.map((to) => [from, to] as const))),
  );
}

/** For people, after "parted". */
export function partitionText(groups: readonly (readonly Host[])[], isOneWay: boolean): string {
  const names = groups.map((group) => group.map(({ name }) => name).join(' '));
  return isOneWay ? `from ${names.join(' to ')}` : names.join(' / ');
}
