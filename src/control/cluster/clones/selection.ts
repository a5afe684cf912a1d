/** Chooses the services and the revision that a clone runs, and checks that their data is there. */
import { formatList } from '../../../base/index.ts';
import {
  type BackupSnapshot,
  describeVolumes,
  END_OF_TIME,
  isJob,
  type RevisionRecord,
  type RevisionService,
  type ServiceDependency,
  type ServiceSpec,
  type StoredStack,
  stackId,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { staysCompleted } from '../../replicas/state/index.ts';
import { baseRevision, contentOf, liveContent } from '../../stacks/deployment/index.ts';
import { dataVolumesOf, type Release, type VolumeUse } from './seal.ts';

export const nameOfService = ({ Spec }: RevisionService): string => Spec.Name ?? '';

/** Returns what a stack runs now, with any manual changes. */
export function runningRelease(view: View, stack: string): Release {
  return { view, content: liveContent(view, stack, baseRevision(view, stack)?.content) };
}

/**
 * Returns the release that a stack ran at a time, and a sentence if that is not the running one. If the history starts later, it
 * returns the oldest release.
 */
export function releaseAt(view: View, name: string, time: string): { release: Release; notes: string[] } {
  const running = runningRelease(view, name);
  const stack = view.get('stack', stackId(name));
  const known = stack && revisionAt(stack, time);
  const number = known ?? stack?.History.find(hasRun)?.Number;
  if (stack === undefined || number === undefined) return { release: running, notes: [] };
  const isRunning = number === stack.Current && stack.Deployment.Phase === 'ended';
  const release = isRunning ? running : { view, content: contentOf(view, stack, number) };
  if (known === undefined && number > 1)
    return {
      release,
      notes: [`The revision of that time is no longer kept, so the data runs with revision ${number}.`],
    };
  const unfinished = stack.History.find((record) => isInMiddleOf(record, time));
  if (unfinished !== undefined) {
    const note = `The data is from the middle of the deployment of revision ${unfinished.Number}, which may have changed only a part of it. It runs with revision ${number}.`;
    return { release, notes: [note] };
  }
  return { release, notes: isRunning ? [] : [`The data runs with revision ${number}, as it did then.`] };
}

/** Returns the name that a service had in a release. A renamed service is recognized by its volumes. */
export function nameInRelease({ content }: Release, name: string, live: ServiceSpec | undefined): string {
  if (live === undefined || content.Services.some((each) => nameOfService(each) === name)) return name;
  const writtenBy = (spec: ServiceSpec) =>
    new Set(dataVolumesOf(spec).flatMap(({ name: volume, isWritable }) => (isWritable ? volume : [])));
  const volumes = writtenBy(live);
  const writers = content.Services.filter(({ Spec }) => !isJob(Spec) && !writtenBy(Spec).isDisjointFrom(volumes));
  const [earlier, ...others] = writers.map(nameOfService);
  return earlier === undefined || others.length > 0 ? name : earlier;
}

const hasRun = ({ Origin, State }: RevisionRecord) => Origin !== 'removal' && ['succeeded', 'failed'].includes(State);

function isInMiddleOf({ RunsSince, EndedAt = END_OF_TIME }: RevisionRecord, time: string): boolean {
  return RunsSince !== undefined && Date.parse(RunsSince) < Date.parse(time) && Date.parse(time) < Date.parse(EndedAt);
}

/**
 * A deployment counts from the start of its first task, because an older version may be unable to read what that has
 * written. One that was rolled back never counts, because its tasks may not work at all.
 */
export function revisionAt({ History }: Pick<StoredStack, 'History'>, time: string): number | undefined {
  const hasEnded = ({ CreatedAt, EndedAt = CreatedAt }: RevisionRecord) => Date.parse(EndedAt) <= Date.parse(time);
  const counts = (record: RevisionRecord) =>
    isInMiddleOf(record, time) ? hasRun(record) || record.State === 'deploying' : hasRun(record) && hasEnded(record);
  return History.findLast(counts)?.Number;
}

/** Reports whether a service is a job, or is known to be a one-shot service. */
export function runsToEnd(view: View, service: RevisionService): boolean {
  const [live] = view.byName('service', nameOfService(service));
  return isJob(service.Spec) || staysCompleted(view, live, service);
}

/**
 * Returns some services with all that they depend on, in their order.
 *
 * @param isSkipped Selects the services to leave out. Those that waited for one then wait for its dependencies.
 */
export function withDependencies(
  services: readonly RevisionService[],
  roots: ReadonlySet<string>,
  isSkipped: (service: RevisionService) => boolean,
): RevisionService[] {
  const needed = new Set(roots);
  // Each service follows its dependencies, so one pass in each direction is enough.
  for (const service of services.toReversed())
    if (needed.has(nameOfService(service))) for (const { Service } of service.DependsOn) needed.add(Service);

  const substitutes = new Map<string, readonly ServiceDependency[]>();
  const selected: RevisionService[] = [];
  for (const service of services.filter((each) => needed.has(nameOfService(each)))) {
    const all = service.DependsOn.flatMap((dependency) => substitutes.get(dependency.Service) ?? dependency);
    const distinct = new Map(all.map((dependency) => [`${dependency.Service} ${dependency.Condition}`, dependency]));
    const DependsOn = [...distinct.values()];
    if (isSkipped(service)) substitutes.set(nameOfService(service), DependsOn);
    else selected.push({ ...service, DependsOn });
  }
  return selected;
}

/** Reports whether a snapshot has the data of a volume of a service. A dump stands for all its volumes. */
export function hasDataOf({ Kind, Service, Volume }: BackupSnapshot, spec: ServiceSpec, volume: string): boolean {
  return Kind === 'dump' ? Service === spec.Name : Volume === volume;
}

/**
 * Returns a note about the volumes that start empty.
 *
 * @param checkEmpty Throws if a volume must not start empty.
 */
export function checkData(
  services: readonly RevisionService[],
  snapshots: readonly BackupSnapshot[],
  checkEmpty: (spec: ServiceSpec, volume: VolumeUse) => void,
): string[] {
  const uses = services.flatMap(({ Spec }) => dataVolumesOf(Spec).map((volume) => ({ Spec, volume })));
  const filled = uses.filter(({ Spec, volume }) => snapshots.some((each) => hasDataOf(each, Spec, volume.name)));
  const empty = uses.filter((use) => !filled.some(({ volume }) => volume.name === use.volume.name));
  for (const { Spec, volume } of empty) checkEmpty(Spec, volume);
  const names = [...new Set(empty.map(({ volume }) => volume.name))];
  const users = formatList([...new Set(empty.map(({ Spec }) => Spec.Name ?? ''))]);
  return names.length === 0 ? [] : [`The clone has no data in the ${describeVolumes(names)} of ${users}.`];
}
