/**
 * Keeps a second deployment of a project, such as a staging stack, out of the data of the first. Both would get the
 * same volume if the file gives it a fixed name, and the same directory if it mounts a host path.
 */
import {
  databaseMountOf,
  dataNameOf,
  describeVolumes,
  findSharedDirectory,
  imageReferenceOf,
  labelValue,
  type Mount,
  normalPath,
  repositoryOfImage,
  type ServiceSpec,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { type Finding, finding, refusal } from '../../../../runtime/write-context.ts';
import { mountsOf, servicesOfRecord, targetOf } from '../../../../volumes/records/index.ts';
import type { ServiceChange } from '../../revisions/compare.ts';
import { nameOfSpec, servicesOfStack, stackOfSpec } from '../../revisions/lookup.ts';
import { gainedVolumes } from '../../revisions/volume-handover.ts';
import { plannedRecords } from '../effects/change-effects.ts';
import type { ProposedRevision } from '../proposed-revision.ts';

const SHARED_LABEL = 'ruche.volume.shared';

/**
 * Returns a finding for each service that would begin to write to the data of its counterpart in another stack. A
 * rollback gets questions, because a refusal must never block it, unless it brings a removed stack back. No finding names
 * the other service, because the user may not be allowed to see it.
 */
export function secondWriterFindings(
  { view, stack, origin }: Pick<ProposedRevision, 'view' | 'stack' | 'origin'>,
  changes: readonly ServiceChange[],
): Finding[] {
  return changes.flatMap((change) => {
    const spec = change.desired?.Spec;
    const contested = spec === undefined ? [] : contestedData(view, stack, change, spec);
    if (spec === undefined || contested.length === 0) return [];

    const { name } = change;
    const data = describeVolumes([...new Set(contested.map(({ mount }) => dataNameOf(mount)))]);
    const problem = `it would write to ${data}, which a service outside this stack uses`;
    if (origin !== 'deploy' && servicesOfStack(view, stack).size > 0)
      return finding('question', 'data-at-risk', name, `${name}: ${problem}`);
    if (origin !== 'deploy')
      return finding('refusal', 'data-at-risk', name, `${name}: ${problem}. Remove that service first`);

    const advice =
      'Give this stack a volume name or a path of its own, or remove the old stack if you have renamed the project';
    if (contested.some(({ hasTwoServers }) => hasTwoServers))
      return finding(
        'refusal',
        'data-at-risk',
        name,
        `${name}: ${problem}, and two database servers would corrupt it. ${advice}`,
      );

    const paths = new Set([...sharedPaths(spec), ...contested.map(({ mount }) => targetOf(mount))]);
    const line = `deploy: {labels: {${SHARED_LABEL}: "${[...paths].join(',')}"}}`;
    return refusal('data-at-risk', name, `${problem}. ${advice}`, line);
  });
}

interface ContestedData {
  readonly mount: Mount;
  /** Whether the mount has the data directory of a database in both stacks. */
  readonly hasTwoServers: boolean;
}

function contestedData(view: View, stack: string, change: ServiceChange, spec: ServiceSpec): ContestedData[] {
  const gained = gainedVolumes(change);
  if (gained.size === 0) return [];
  const records = plannedRecords(view, change).filter(({ Name }) => gained.has(Name));
  return records.flatMap((record) => {
    const users = servicesOfRecord(view, record).map(({ Spec }) => Spec);
    const outsiders = users.filter((other) => stackOfSpec(other) !== stack);
    const hasDatabase = dataNameOf(databaseMountOf(spec) ?? {}) === record.Name;
    const hasTwoServers = hasDatabase && outsiders.some((other) => findSharedDirectory(spec, other, 'other'));
    if (!hasTwoServers && !outsiders.some((other) => isCounterpart(spec, other))) return [];

    const mounts = mountsOf(spec).filter((mount) => dataNameOf(mount) === record.Name && !mount.ReadOnly);
    const undeclared = mounts.filter((mount) => hasTwoServers || !sharedPaths(spec).includes(targetOf(mount)));
    return undeclared.map((mount) => ({ mount, hasTwoServers }));
  });
}

/**
 * Reports whether two services look like copies of each other. An image that a project builds is named after its stack,
 * so the name in the Compose file counts too. Different programs often share a directory on purpose.
 */
function isCounterpart(spec: ServiceSpec, other: ServiceSpec): boolean {
  const repositoryOf = (each: ServiceSpec) => repositoryOfImage(imageReferenceOf(each));
  return repositoryOf(spec) === repositoryOf(other) || nameInFile(spec) === nameInFile(other);
}

function nameInFile(spec: ServiceSpec): string {
  const [name, stack] = [nameOfSpec(spec), stackOfSpec(spec)];
  return name.startsWith(`${stack}_`) ? name.slice(`${stack}_`.length) : name;
}

function sharedPaths(spec: ServiceSpec): string[] {
  return (labelValue(spec, SHARED_LABEL) ?? []).map(normalPath);
}
