/**
 * Plans the promotion of a standby's copy. See docs/design/standby.md.
 *
 * A lease lets a task run only while its node is connected to the managers.
 */

import { assert, type Instant } from '../../../base/index.ts';
import { commandOf, quoteCommand, type Remedy } from '../../../contract/index.ts';
import {
  advise,
  copyHolderOf,
  formerPrimariesOf,
  isExclusive,
  isJob,
  type Node,
  nameOf,
  type Service,
  STACK_LABEL,
  standbysOf,
  type VolumeOperation,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { findUnstoppedWriter, slotKey, slotKeyOf } from '../../replicas/tasks/index.ts';
import { warning } from '../../runtime/write-context.ts';
import {
  findVolumeLocations,
  hostnameOfData,
  localMountsOn,
  locateReplica,
  placeOf,
} from '../../volumes/records/index.ts';
import { type FailoverGroup, findFailoverGroup, mainWriterOf, nameOfGroup, outageOf } from '../standby/index.ts';
import { impossible } from './errors.ts';
import { findMissingData, findOccupants, findStartObstacle, replicasOfGroup } from './failover-obstacles.ts';
import { labelsOf } from './move-plan.ts';
import type { OperationPlan } from './steps.ts';

/**
 * Returns advice on how to go back to the volumes that the previous primary still has. They are the best data left if
 * the new primary is lost before its first sync. Returns `undefined` if a standby has a copy, or if there are no such
 * volumes.
 */
export function describeReturn(
  view: View,
  { records }: FailoverGroup,
): { readonly advice: string; readonly reset: Remedy } | undefined {
  const hasCopy = records.some((record) => copyHolderOf(record) !== undefined);
  const [nodeId = '', ...others] = new Set(records.map((record) => formerPrimariesOf(record).at(-1)));
  const former = view.get('node', nodeId);
  if (hasCopy || former === undefined || others.length > 0) return undefined;
  const host = nameOf('node', former);
  const reset: Remedy = { Kind: 'use-copy', Volumes: records.map(({ Name }) => Name), Node: host };
  return { advice: `go back to the older data on ${host}: ${commandOf(reset)}`, reset };
}

/** Reports whether the primary cannot hand over its data, so that an ordinary move is impossible. */
export function isPrimaryLost(view: View, { nodeId, records }: FailoverGroup): boolean {
  const primary = view.get('node', nodeId);
  const isDown = primary === undefined || primary.Status.State === 'down';
  return isDown || outageOf(primary) !== undefined || records.some(({ Problem }) => Problem !== undefined);
}

/** Returns the keys of the slots that must be stopped before a group's copy replaces the volumes on its standby, sorted. */
function heldSlotsOf(view: View, group: FailoverGroup, standby: Node): string[] {
  const writers = replicasOfGroup(group).filter(({ service, isWriter }) => isWriter && !isJob(service.Spec));
  const ofWriters = writers.map(({ service, slot }) => slotKey(service.ID, { kind: 'slot', slot }));
  const ofOccupants = findOccupants(view, group, standby).flatMap(({ service, task }) =>
    isJob(service.Spec) ? [] : slotKeyOf(task),
  );
  return [...new Set([...ofWriters, ...ofOccupants])].sort();
}

/**
 * Plans to start a group from the copy on `target`. It does not authorize.
 *
 * @param downSince Set for an automatic failover, to the store time at which the outage has begun.
 */
export function planFailover(view: View, group: FailoverGroup, target: Node, downSince?: Instant): OperationPlan {
  const { nodeId, records } = group;
  const replicas = replicasOfGroup(group);
  const writers = replicas.filter(({ isWriter }) => isWriter);
  const mounts = replicas.flatMap((replica) => localMountsOn(replica, target));
  const occupants = findOccupants(view, group, target).map(({ service }) => service);
  const services = [...new Set([...group.services, ...occupants])];
  const named = mainWriterOf(group);
  const [first] = records;
  assert(first !== undefined, 'a group has a volume');
  const Stack = named === undefined ? first.Stack : named.service.Spec.Labels?.[STACK_LABEL];
  // Without a service, no mount declares the labels of a volume.
  const ownerLabels = Stack === undefined ? {} : { [STACK_LABEL]: Stack };
  const spec: VolumeOperation['Spec'] = {
    Source: {
      Kind: 'standby',
      NodeID: nodeId,
      Hostname: hostnameOfData(view, first),
      Replica: nameOfGroup(group),
      ...(downSince !== undefined && { DownSince: downSince }),
    },
    Target: placeOf(target),
    ...(Stack !== undefined && { Stack }),
    Volumes: records.map(({ ID, Name }) => ({
      Volume: { Name, Labels: named === undefined ? ownerLabels : labelsOf(Name, mounts), IsPooled: true },
      RecordID: ID,
    })),
    HeldSlots: heldSlotsOf(view, group, target),
    MovedSlots: writers.map(({ service, slot }) => ({ ServiceID: service.ID, Slot: slot })),
  };
  return { spec, node: target, services, warnings: [], rejection: findStartObstacle(view, group, target) };
}

/** What a user has named for a promotion. */
export type PromotionSubject =
  { readonly service: Service; readonly slot: number | undefined } | { readonly record: VolumeRecord };

/**
 * Plans the promotion that a user asks for, who accepts a copy of any age. It does not authorize.
 *
 * @throws {RucheError} `volume-operation-impossible` unless `target` is the standby of that data.
 */
export function planManualFailover(
  view: View,
  request: PromotionSubject & { readonly target: Node },
  now: Instant,
): OperationPlan {
  const { target } = request;
  const name = 'record' in request ? request.record.Name : nameOf('service', request.service);
  const record = 'record' in request ? request.record : findRecordOfReplica(view, request.service, request.slot);
  const group = record && findFailoverGroup(view, record);
  const holders = group?.records.flatMap(standbysOf) ?? [];
  if (group === undefined || !holders.includes(target.ID))
    throw impossible(advise`${nameOf('node', target)} is not the standby of ${name}; see: ${{ Kind: 'show-status' }}`);
  const plan = planFailover(view, group, target);
  if (!isPrimaryLost(view, group))
    return { ...plan, rejection: `the node with the data of ${name} is not down; move it without --accept-data-loss` };
  const warnings = [findMissingData(view, group, target), describeUnstoppedTask(view, group, now)].flatMap((message) =>
    message === undefined ? [] : warning('data-left-behind', name, message),
  );
  return { ...plan, warnings };
}

/** Returns a record with the data of a replica that has a standby. */
function findRecordOfReplica(view: View, service: Service, slot: number | undefined): VolumeRecord | undefined {
  const name = nameOf('service', service);
  const locations = findVolumeLocations(view, service.ID).filter(({ Slot }) => slot === undefined || Slot === slot);
  const [nodeId, ...others] = new Set(locations.map(({ NodeID }) => NodeID));
  if (others.length > 0)
    throw impossible(`${name} has several replicas with their own data; name one, such as ${name}.1`);
  const claimed = [...view.find('volumeRecord', 'service', service.ID)].filter(({ NodeID }) => NodeID === nodeId);

  // A service that was created during the outage has no claim on a volume record yet. Ask the scheduler which data it
  // is waiting for.
  const placement = locateReplica(view, service, slot ?? 1);
  const awaited = placement.kind === 'anywhere' ? [] : placement.records;
  return [...claimed, ...awaited].find(({ Standby }) => Standby !== undefined);
}

function describeUnstoppedTask(view: View, { nodeId }: FailoverGroup, now: Instant): string | undefined {
  const primary = view.get('node', nodeId);
  if (primary?.Status.State !== 'down') return undefined;
  const writer = findUnstoppedWriter(view, primary, now, ({ Spec }) => isExclusive(Spec.Labels));
  if (writer === undefined || writer.stoppedBy !== undefined) return undefined;
  const host = nameOf('node', primary);
  return `tasks may still run on ${host}, so their successors wait until its daemon is back, or until you switch it off and run ${quoteCommand({ Kind: 'remove-node', Node: host, IsForced: true })}`;
}
