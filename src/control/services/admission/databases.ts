import {
  DATABASE_CHECK_LABEL,
  DATABASE_DIRECTORY_LABEL,
  DATABASE_SERVER_LABEL,
  databaseOf,
  hasOneReplica,
  imageReferenceOf,
  type ServiceSpec,
} from '../../../model/index.ts';
import { sharesDataWhenScaled, withSharedData } from '../../volumes/records/index.ts';
import type { ProposedWrite, Violation } from './rule.ts';

/**
 * Returns the labels of the database that a deployment has recognized in `live`, for a spec whose image has not been read.
 * That is probably still the image of a database. Another image may have any version, though.
 */
export function earlierDatabaseLabels(
  spec: ServiceSpec,
  live: ServiceSpec | undefined,
): Readonly<Record<string, string>> | undefined {
  if (live?.Labels?.[DATABASE_DIRECTORY_LABEL] === undefined) return undefined;
  const recorded = [DATABASE_DIRECTORY_LABEL, DATABASE_SERVER_LABEL, DATABASE_CHECK_LABEL];
  const labels = Object.fromEntries(Object.entries(live.Labels).filter(([label]) => recorded.includes(label)));
  const { name } = databaseOf(live) ?? {};
  const isSameImage = imageReferenceOf(spec) === imageReferenceOf(live);
  return isSameImage || name === undefined ? labels : { ...labels, [DATABASE_SERVER_LABEL]: name };
}

/** Finds the labels of a database that the spec lacks. Its dumps, its restores and the checks of its node need them. */
export function droppedDatabaseLabels({ live, spec }: ProposedWrite): Violation[] {
  const labels = Object.entries(earlierDatabaseLabels(spec, live?.Spec) ?? {});
  const dropped = labels.filter(([label]) => spec.Labels?.[label] === undefined);
  if (dropped.length === 0) return [];
  const keep = (next: ServiceSpec) => ({ ...next, Labels: { ...next.Labels, ...Object.fromEntries(dropped) } });
  return [{ code: 'data-at-risk', keep }];
}

/** Finds added replicas of a deployed service that would not share its data. */
export function unsharedReplicas({ view, live, spec }: ProposedWrite): Violation[] {
  if (live === undefined || !addsReplicas(live.Spec, spec)) return [];
  const asOneReplica = { ...live, Spec: { ...spec, Mode: live.Spec.Mode ?? {} } };
  return sharesDataWhenScaled(view, asOneReplica) ? [{ code: 'data-at-risk', keep: withSharedData }] : [];
}

export function addsReplicas(before: ServiceSpec, after: ServiceSpec): boolean {
  return hasOneReplica(before) && !hasOneReplica(after);
}
