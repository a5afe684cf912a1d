/** Finds the group of a volume, from the claims in the volume records and from the rules of the live services. */
import { compareText, reachable } from '../../../base/index.ts';
import {
  affinityRules,
  affinityTargetNames,
  isHostPath,
  type NodeId,
  nameKey,
  nodesOfOperation,
  type Service,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { Changed, View } from '../../../store/index.ts';
import { changedOperation, writersOfRecord } from '../../volumes/records/index.ts';
import { RuleGraph } from './relations.ts';
import { canChangeNode, neighborsByRule, servicesTiedTo } from './ties.ts';

/** The services and the volumes on one node that can only change their node together. */
export interface Group {
  /** The node with the data. If the group has a standby, this node is called the primary. */
  readonly nodeId: NodeId;
  /** Sorted by name. Host paths are left out, and so is a volume with which no task has run yet, because it has nothing to copy. */
  readonly records: readonly VolumeRecord[];
  /** Includes the services without data. The list is empty if no service uses the volumes. */
  readonly services: readonly Service[];
}

/** Returns the group of the services that write to a volume. Every record of the result has that same group. */
export function findGroup(view: View, record: VolumeRecord): Group {
  const nodeId = record.NodeID;
  const rules = new RuleGraph(view);
  const recordsOf = ({ ID }: Service) =>
    [...view.find('volumeRecord', 'service', ID)].filter(({ NodeID }) => NodeID === nodeId);
  const writersOf = (each: VolumeRecord) => writersOfRecord(view, each).filter(canChangeNode);
  const members = reachable(writersOf(record), (service) => [
    ...neighborsByRule(rules, service),
    ...recordsOf(service).flatMap(writersOf),
  ]);
  const services = [...members].sort((a, b) => compareText(a.ID, b.ID));
  const records = [...new Set(services.flatMap(recordsOf))]
    .filter(({ Name, State }) => State !== 'new' && !isHostPath(Name))
    .sort((a, b) => compareText(a.Name, b.Name));
  return { nodeId, records, services };
}

/** Returns the nodes on which a change can affect the groups of pooled volumes, or an operation on them. */
export function nodesAffectedBy(view: View, changed: Changed): string[] {
  const { table, id, before, after } = changed;
  if (table === 'node') return [id];
  if (table === 'volumeRecord') return [before, after].flatMap((record) => (record?.IsPooled ? record.NodeID : []));
  if (table === 'service') {
    // A service without data has no records, but its rules or its removal can join or split the groups of others.
    const versions = before?.Spec === after?.Spec ? [] : [before ?? [], after ?? []].flat();
    const neighbors = versions.flatMap((service) => possibleNeighbors(view, service));
    const serviceIds = [id, ...servicesTiedTo(view, neighbors).map(({ ID }) => ID)];
    return serviceIds.flatMap((each) => Array.from(view.find('volumeRecord', 'service', each), ({ NodeID }) => NodeID));
  }
  const operation = changedOperation(changed)?.after;
  return operation === undefined ? [] : nodesOfOperation(operation).map(({ NodeID }) => NodeID);
}

/** Returns the services that a service names in its rules, and those that name it. This also works for a removed service. */
function possibleNeighbors(view: View, { Spec }: Service): Service[] {
  const names = affinityRules(Spec).flatMap((rule) => affinityTargetNames(Spec, rule));
  const owners = view.find('service', 'affinityTarget', nameKey(Spec.Name ?? ''));
  return [...names.flatMap((name) => view.byName('service', name)), ...owners];
}
