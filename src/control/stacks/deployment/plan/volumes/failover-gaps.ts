/** Finds the groups that a revision would leave without a failover for some time. See docs/design/standby.md. */
import { formatList } from '../../../../../base/index.ts';
import {
  hasStandby,
  isHostPath,
  nameOf,
  type ServiceSpec,
  syncedStandbyOf,
  type VolumeRecord,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { findGroup, SpecRules } from '../../../../placement/groups/index.ts';
import { satisfiesConstraints } from '../../../../volumes/records/index.ts';
import type { ServiceChange } from '../../revisions/compare.ts';
import { nameOfSpec } from '../../revisions/lookup.ts';

/**
 * Describes each failover that works now, and would be suspended until a new copy is complete. A standby takes over only
 * with all volumes of its group, so that happens if the group gets data that this node lacks, or excludes the node.
 */
export function describeFailoverGaps(view: View, changes: readonly ServiceChange[]): string[] {
  const specs = changes.flatMap(({ desired }) => desired?.Spec ?? []);
  if (!specs.some(hasStandby)) return [];
  const ties = new SpecRules(specs).groups();
  const groups = new Set(specs.filter(hasStandby).map((spec) => ties.get(spec) ?? [spec]));
  return [...groups].flatMap((group) => {
    const members = changes.filter(({ desired }) => desired !== undefined && group.includes(desired.Spec));
    if (members.every(({ action }) => action === 'none')) return [];
    const claimed = members.flatMap(({ live }) => (live ? [...view.find('volumeRecord', 'service', live.ID)] : []));
    const records = claimed.filter(({ State, Name }) => State !== 'new' && !isHostPath(Name));
    const cause = findCause(view, group, records);
    if (cause === undefined) return [];
    const names = formatList(group.map(nameOfSpec).sort());
    return `${names} will have no failover until a standby has a new complete copy, because ${cause}`;
  });
}

function findCause(view: View, group: readonly ServiceSpec[], records: readonly VolumeRecord[]): string | undefined {
  const copied = records.find((record) => syncedStandbyOf(record) !== undefined);
  const standby = view.get('node', (copied && syncedStandbyOf(copied)) ?? '');
  if (copied === undefined || standby === undefined) return undefined;
  if (group.some((spec) => !satisfiesConstraints(view, spec, { NodeID: standby.ID })))
    return `the constraints exclude the standby ${nameOf('node', standby)}`;
  const present = findGroup(view, copied).records;
  const joining = records.find((record) => !present.includes(record) && syncedStandbyOf(record) !== standby.ID);
  return joining && `volume ${joining.Name} joins the group, and the standby ${nameOf('node', standby)} lacks it`;
}
