/** A spec does not show whether a volume that it only names is network storage. The volume's node reports that. */
import {
  declaredAffinityOf,
  expectsOneWriter,
  hasRequiredData,
  networkVolumeMounts,
  type Service,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** Reports whether the tasks of a service can run only on the nodes that have their data. */
export function isTiedToData(view: View, { ID, Spec }: Service): boolean {
  if (!hasRequiredData(Spec)) return false;
  if (declaredAffinityOf(Spec) !== undefined) return true;
  const records = [...view.find('volumeRecord', 'service', ID)];
  // A task that has just got another node also has a record there, which that node has yet to check.
  const shared = new Set(records.filter(({ IsShared }) => IsShared).map(({ Name }) => Name));
  return shared.size === 0 || records.some(({ Name }) => !shared.has(Name));
}

/**
 * Reports whether a service is fenced by default, because its replacement on another node would write to the same
 * network volume as a task that is only cut off.
 */
export function isSoleWriter(view: View, service: Service): boolean {
  const { ID, Spec } = service;
  if (!expectsOneWriter(Spec) || isTiedToData(view, service)) return false;
  const records = [...view.find('volumeRecord', 'service', ID)];
  return networkVolumeMounts(Spec).length > 0 || records.some(({ IsShared }) => IsShared);
}
