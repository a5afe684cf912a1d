/** A deployment can hand a volume from one service to another, as a rename does. The two must never write to it together. */
import { dataMounts, dataNameOf, describeVolumes, localVolumeMounts, type ServiceSpec } from '../../model/index.ts';

/** The spec that a service has, and the one that the deployment gives it. Either is undefined if the service does not exist then. */
export interface SpecChange {
  readonly name: string;
  readonly live?: { readonly Spec: ServiceSpec } | undefined;
  readonly desired?: { readonly Spec: ServiceSpec } | undefined;
}

/** Returns the local volumes that a service writes to only after the change. */
export function gainedVolumes({ live, desired }: SpecChange): ReadonlySet<string> {
  return writtenVolumes(desired?.Spec).difference(writtenVolumes(live?.Spec));
}

/** Returns the services that give up a volume that `successor` gains. A service that continues to share it is not among them. */
export function predecessorsOf<T extends SpecChange>(successor: SpecChange, changes: readonly T[]): T[] {
  const gained = gainedVolumes(successor);
  if (gained.size === 0) return [];
  return changes.filter((change) => !gained.isDisjointFrom(releasedVolumes(change)));
}

/** Returns the services that a deployment removes before it starts their successors, instead of at its end. */
export function removedFirst<T extends SpecChange>(changes: readonly T[]): T[] {
  const removed = changes.filter(({ desired }) => desired === undefined);
  return [...new Set(changes.flatMap((change) => predecessorsOf(change, removed)))];
}

/** Announces the outage of each handover. */
export function handoverWarnings(changes: readonly SpecChange[]): string[] {
  return changes.flatMap((successor) =>
    predecessorsOf(successor, changes).map((predecessor) => {
      const volumes = describeVolumes([...gainedVolumes(successor).intersection(releasedVolumes(predecessor))]);
      return `${successor.name} takes over ${volumes} from ${predecessor.name}, which stops first, so expect an outage until ${successor.name} is ready`;
    }),
  );
}

function releasedVolumes({ live, desired }: SpecChange): ReadonlySet<string> {
  return writtenVolumes(live?.Spec).difference(writtenVolumes(desired?.Spec));
}

/** Returns the names of the local volumes and of the host paths with data that a service writes to. */
export function writtenVolumes(spec: ServiceSpec = {}): ReadonlySet<string> {
  // Version 0.3 has not set the label for host paths.
  const Labels = { 'ruche.volume.affinity': 'require', ...spec.Labels };
  return new Set([...localVolumeMounts(spec.TaskTemplate), ...dataMounts({ ...spec, Labels })].map(dataNameOf));
}
