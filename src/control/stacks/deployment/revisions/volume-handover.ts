/**
 * A deployment can hand a volume from one service to another, as a rename does. The two must never write to it
 * together.
 */
import {
  describeVolumes,
  isOverlappingData,
  quoteCommand,
  type ServiceSpec,
  writtenDataNames,
} from '../../../../model/index.ts';
import { implicitMounts, volumeOriginOf } from '../../../volumes/records/index.ts';

/**
 * The spec that a service has, and the one that the deployment gives it. Either is undefined if the service does not
 * exist then.
 */
export interface SpecChange {
  readonly name: string;
  readonly live?: { readonly Spec: ServiceSpec } | undefined;
  readonly desired?: { readonly Spec: ServiceSpec } | undefined;
}

/** Returns the local volumes that a service writes to only after the change. */
export function gainedVolumes({ live, desired }: SpecChange): ReadonlySet<string> {
  return writtenVolumes(desired?.Spec).difference(writtenVolumes(live?.Spec));
}

/**
 * Returns the services that give up a volume that `successor` gains. A service that continues to share it is not among
 * them.
 */
export function predecessorsOf<T extends SpecChange>(successor: SpecChange, changes: readonly T[]): T[] {
  const gained = gainedVolumes(successor);
  if (gained.size === 0) return [];
  return changes.filter(
    (change) => change.name !== successor.name && overlapping(gained, releasedVolumes(change)).length > 0,
  );
}

/** Returns the services that a deployment removes before it starts their successors, instead of at its end. */
export function removedFirst<T extends SpecChange>(changes: readonly T[]): T[] {
  const removed = changes.filter(({ desired }) => desired === undefined);
  return [...new Set(changes.flatMap((change) => predecessorsOf(change, removed)))];
}

/**
 * Warns of the outage of each service that hands a volume to another, because it must stop before the other one starts.
 */
export function handoverWarnings(changes: readonly SpecChange[]): string[] {
  return changes.flatMap((successor) =>
    predecessorsOf(successor, changes).map((predecessor) => {
      const volumes = describeVolumes(overlapping(gainedVolumes(successor), releasedVolumes(predecessor)));
      return `${successor.name} takes over ${volumes} from ${predecessor.name}, which stops first, so expect an outage until ${successor.name} is ready`;
    }),
  );
}

/** Returns those volume names and host paths that have files in common with one of `others`. */
export function overlapping(names: ReadonlySet<string>, others: ReadonlySet<string>): string[] {
  return [...names].filter((name) => [...others].some((other) => isOverlappingData(name, other)));
}

/**
 * Says why a partial deployment cannot give a service the data of one that the project no longer has. It removes
 * nothing, so both would run in one directory, or the new one would start empty.
 */
export function describePartialHandover(successor: SpecChange, former: ServiceSpec): string | undefined {
  const originsOf = (spec: ServiceSpec = {}) =>
    implicitMounts(spec).map(({ Target = '' }) => volumeOriginOf(spec, Target));
  const newOrigins = successor.live === undefined ? originsOf(successor.desired?.Spec) : [];
  const inherits = originsOf(former).some(({ Repository, Path }) =>
    newOrigins.some((origin) => origin.Repository === Repository && origin.Path === Path),
  );
  if (!inherits && overlapping(gainedVolumes(successor), writtenVolumes(former)).length === 0) return undefined;
  return `${successor.name} takes over the data of ${former.Name}, which is no longer in the project but would keep running; run ${quoteCommand({ Kind: 'deploy' })} without service names`;
}

function releasedVolumes({ live, desired }: SpecChange): ReadonlySet<string> {
  return writtenVolumes(live?.Spec).difference(writtenVolumes(desired?.Spec));
}

/** Returns the names of the local volumes and of the host paths with data that a service writes to. */
export function writtenVolumes(spec: ServiceSpec = {}): ReadonlySet<string> {
  // A service of `docker stack deploy` lacks the label that makes its host paths count as data.
  const Labels = { 'ruche.volume.affinity': 'require', ...spec.Labels };
  return new Set(writtenDataNames({ ...spec, Labels }));
}
