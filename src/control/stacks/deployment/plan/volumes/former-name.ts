/** Warns in the first deployment of a renamed project that its data remains under its former name. */
import { formatList } from '../../../../../base/index.ts';
import {
  advise,
  describeVolumes,
  joinAdvice,
  type Permissions,
  parentStackOf,
  type Remedy,
  type RevisionContent,
  type VolumeRecord,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { type Warning, warning } from '../../../../runtime/write-context.ts';
import { hostnameOfData, isLeftBehind, mountsOfReplica } from '../../../../volumes/records/index.ts';
import { baseRevision, nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import type { ProposedRevision } from '../proposed-revision.ts';

/** A project without the name of its stack: the keys of its services, and those of the volumes that they write to. */
interface Project {
  readonly services: ReadonlySet<string>;
  readonly volumes: ReadonlySet<string>;
}

function projectOf(stack: string, { Services }: RevisionContent): Project {
  const prefix = `${stack}_`;
  const keysOf = (names: readonly string[]) =>
    new Set(names.filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length)));
  const mounts = Services.flatMap(({ Spec }) => mountsOfReplica({ Spec }, 1, undefined));
  return {
    services: keysOf(Services.map(({ Spec }) => nameOfSpec(Spec))),
    volumes: keysOf(mounts.filter(({ isWritable }) => isWritable).map(({ name }) => name)),
  };
}

/** A rename can come together with an added or a removed service. */
function haveMostInCommon(a: ReadonlySet<string>, b: ReadonlySet<string>): boolean {
  return a.intersection(b).size > a.union(b).size / 2;
}

function findData(view: View, name: string): VolumeRecord | undefined {
  return [...view.find('volumeRecord', 'volume', name)].find((each) => each.State !== 'new' && !isLeftBehind(each));
}

/**
 * Returns a warning if a new stack starts with empty volumes, while a similar one has data in volumes with the same keys.
 * That stack may have been removed. No confirmation is needed, because nothing is lost, and a second copy of a project matches too.
 */
export function formerNameWarnings(
  { view, stack, content }: ProposedRevision,
  permissions: Permissions | undefined,
): Warning[] {
  if (parentStackOf(stack) !== undefined || servicesOfStack(view, stack).size > 0) return [];
  const project = projectOf(stack, content);
  const emptyKeys = [...project.volumes].filter((key) => findData(view, `${stack}_${key}`) === undefined);
  if (emptyKeys.length === 0) return [];

  const names = Array.from(view.list('stack'), ({ Spec }) => Spec.Name).sort();
  const candidates = names.filter((name) => parentStackOf(name) === undefined && (permissions?.views(name) ?? true));
  const matches = candidates.flatMap((name) => {
    const pairs = emptyKeys.flatMap((key) => {
      const record = findData(view, `${name}_${key}`);
      return record?.Stack === name ? { record, Volume: `${stack}_${key}` } : [];
    });
    const revision = pairs.length > 0 ? baseRevision(view, name) : undefined;
    const isSimilar = revision && haveMostInCommon(project.services, projectOf(name, revision.content).services);
    return isSimilar ? { name, pairs } : [];
  });
  // If a project has several copies, the one that was removed is the likeliest to get a new name.
  const match = matches.find(({ name }) => servicesOfStack(view, name).size === 0) ?? matches[0];
  if (match === undefined) return [];

  const steps = match.pairs.flatMap(({ record, Volume }): Remedy[] => [
    { Kind: 'export-volume', Volume: record.Name },
    { Kind: 'import-volume', Volume, From: record.Name, Node: hostnameOfData(view, record), Stack: stack },
  ]);
  if (servicesOfStack(view, match.name).size > 0) steps.unshift({ Kind: 'remove-stack', Stack: match.name });
  const commands = joinAdvice(
    steps.map((step) => advise`${step}`),
    ' && ',
  );
  const empty = describeVolumes(match.pairs.map(({ Volume }) => Volume));
  const former = formatList(match.pairs.map(({ record }) => record.Name));
  const fact = `${stack} is a new stack, so it starts without data in the ${empty}; the similar stack ${match.name} has its data in ${former}`;
  return [warning('volume', stack, advise`${fact}; only if you have renamed that project, first run: ${commands}`)];
}
