/**
 * Gives a deployed replica with data the same hostname in all of its tasks.
 *
 * Compose restarts a container, so its hostname lasts. Servers rely on that: RabbitMQ keeps its queues in a directory that is named
 * after the host, and starts empty under any other name. Ruche replaces the container instead, and the service too if it is
 * renamed. The hostname is therefore stored in the records of the replica's volumes, and it goes wherever the data goes.
 */

import { fnv1a64, type Random } from '../../../base/index.ts';
import {
  GENERATED_HOSTNAME_LENGTH,
  hasComposeStartup,
  imageReferenceOf,
  isGeneratedHostname,
  MAX_REPLICA_HOSTNAMES,
  mountsApiSocket,
  newId,
  type ReplicaHostname,
  repositoryOfImage,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  type Task,
  taskNetworks,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { parseSlotKey, type SlotKey, slotKey, slotKeyOf } from '../../replicas/tasks/index.ts';
import { effectiveSpec } from './mounts.ts';
import { type RecordWrites, recordsOfSlot, slotOfClaim } from './records.ts';

/** A replica whose hostname is stored. */
interface NamedReplica extends Omit<ReplicaHostname, 'Hostname'> {
  readonly key: SlotKey;
  readonly stack: string;
}

/**
 * Chooses the hostname of a task that is being assigned, and stores it in the records that the task writes to.
 *
 * @returns `undefined` if the task gets the hostname of its spec or of its engine.
 */
export function assignHostname(
  writes: RecordWrites,
  task: Task,
  records: readonly VolumeRecord[],
  random: Random,
): string | undefined {
  const { view } = writes;
  const replica = namedReplica(view, slotKeyOf(task), effectiveSpec(view, task));
  if (replica === undefined || records.length === 0) return undefined;
  const hostname = findHostname(view, replica, records) ?? newHostname(view, replica, random);
  storeHostname(writes, replica, records, hostname);
  return hostname;
}

/**
 * Stores the hostname of a task that was assigned without one: before the upgrade from version 0.5, or before `ruche deploy` took
 * over its service. Its engine has named it after its container, and its data may be filed under that name.
 *
 * @param isCurrent Whether the task is still meant to run. If it is not, a restore may have brought data with another hostname.
 */
export function adoptHostname(
  writes: RecordWrites,
  task: Task,
  records: readonly VolumeRecord[],
  isCurrent: boolean,
): void {
  if (task.Internal.Hostname !== undefined) return;
  const { view } = writes;
  const replica = namedReplica(view, slotKeyOf(task), effectiveSpec(view, task));
  const hostname = task.Status.ContainerStatus?.ContainerID.slice(0, GENERATED_HOSTNAME_LENGTH) ?? '';
  if (replica === undefined || !isGeneratedHostname(hostname)) return;
  if (isCurrent || findOwnHostname(replica, records) === undefined) storeHostname(writes, replica, records, hostname);
}

/** Reports whether a record has all of these entries. A restore then keeps its others, which are those of newer replicas. */
export function hasHostnames(record: VolumeRecord | undefined, entries: readonly ReplicaHostname[]): boolean {
  const own = record?.Hostnames ?? [];
  return entries.every((entry) =>
    own.some(({ Replica, Hostname }) => Replica === entry.Replica && Hostname === entry.Hostname),
  );
}

/** Gives a replica the hostname that restored data has brought, which its other volumes would otherwise contradict. */
export function followRestoredHostname(
  writes: RecordWrites,
  key: SlotKey,
  spec: ServiceSpec,
  restored: readonly VolumeRecord[],
): void {
  const replica = namedReplica(writes.view, key, spec);
  const hostname = replica && findHostname(writes.view, replica, restored);
  if (replica === undefined || hostname === undefined) return;
  storeHostname(writes, replica, recordsOfSlot(writes.view, key), hostname);
}

/** Returns the stored hostname of a replica, if its tasks get one. */
export function hostnameOfSlot(view: View, { ID, Spec }: Service, slot: number): string | undefined {
  const key = slotKey(ID, { kind: 'slot', slot });
  const replica = namedReplica(view, key, Spec);
  return replica && findOwnHostname(replica, recordsOfSlot(view, key));
}

function namedReplica(view: View, key: SlotKey, spec: ServiceSpec): NamedReplica | undefined {
  const isOneOff = view.get('service', parseSlotKey(key).serviceId)?.Internal.Run !== undefined;
  if (isOneOff || !keepsHostname(spec)) return undefined;
  const Repository = repositoryOfImage(imageReferenceOf(spec));
  return { key, stack: spec.Labels?.[STACK_LABEL] ?? '', Replica: replicaName(key, spec), Repository };
}

function keepsHostname(spec: ServiceSpec): boolean {
  if (!hasComposeStartup(spec) || spec.TaskTemplate?.ContainerSpec?.Hostname) return false;
  // On the host's network, a container has the name of its node.
  if (taskNetworks(spec).some(({ Target }) => Target === 'host')) return false;
  // Clients of Docker's API, such as Portainer, find their own container by using their hostname as its ID.
  return !mountsApiSocket(spec);
}

/** The name omits the stack, so that data which is restored into another stack finds its replica there. */
function replicaName(key: SlotKey, { Name = '', Labels }: ServiceSpec): string {
  const prefix = `${Labels?.[STACK_LABEL]}_`;
  const service = Name.startsWith(prefix) ? Name.slice(prefix.length) : Name;
  const { slotRef } = parseSlotKey(key);
  return slotRef.kind === 'slot' ? `${service}.${slotRef.slot}` : service;
}

function findHostname(view: View, replica: NamedReplica, records: readonly VolumeRecord[]): string | undefined {
  return findOwnHostname(replica, records) ?? findPredecessor(view, replica, records)?.Hostname;
}

function findOwnHostname(replica: NamedReplica, records: readonly VolumeRecord[]): string | undefined {
  return records.flatMap(({ Hostnames = [] }) => Hostnames).find(({ Replica }) => Replica === replica.Replica)
    ?.Hostname;
}

/**
 * Finds the replica whose data this one continues, as after a rename or a change of its slot. That is one which has written to a
 * volume and no longer claims it. If services have shared the volume, the image and then the slot tell them apart.
 */
function findPredecessor(
  view: View,
  replica: NamedReplica,
  records: readonly VolumeRecord[],
): ReplicaHostname | undefined {
  const hasSameImage = ({ Repository }: ReplicaHostname) => Repository === replica.Repository;
  const hasSameSlot = ({ Replica }: ReplicaHostname) => Replica.split('.').at(-1) === replica.Replica.split('.').at(-1);
  const candidates = records.flatMap((record) => {
    const entries = record.Hostnames ?? [];
    const writers = writersOf(view, record);
    // A job with another image may start first and take the hostname. That must not keep the real successor from having it too.
    const isTaken = (entry: ReplicaHostname) =>
      entries.some(
        (other) =>
          other.Hostname === entry.Hostname &&
          writers.has(other.Replica) &&
          (other.Repository === entry.Repository || !hasSameImage(entry)),
      );
    return entries.filter((entry) => !isTaken(entry));
  });
  const withImage = candidates.filter(hasSameImage);
  const best = withImage.length > 0 ? withImage : candidates;
  return best.findLast(hasSameSlot) ?? best.at(-1);
}

/** Returns the names of the existing replicas that claim a record. */
function writersOf(view: View, record: VolumeRecord): Set<string> {
  const names = record.Claims.flatMap((claim) => {
    const service = view.get('service', claim.ServiceID);
    return service === undefined ? [] : replicaName(slotOfClaim(record, claim), service.Spec);
  });
  return new Set(names);
}

/**
 * Derives a hostname from the name of a replica. Data that has lost its record, such as an exported archive, then gets its old hostname
 * back in a stack of the same name. If other data still has that hostname, as after a rename, the new one is random.
 */
function newHostname(view: View, { stack, Replica }: NamedReplica, random: Random): string {
  const hostnameFor = (text: string) => fnv1a64(text).slice(-GENERATED_HOSTNAME_LENGTH);
  const derived = hostnameFor(`${Replica} ${stack}`);
  const isTaken = [...view.find('volumeRecord', 'hostname', derived)].length > 0;
  return isTaken ? hostnameFor(newId(random)) : derived;
}

/** The entries of earlier replicas stay while there is room, because a rollback can bring their services back. */
function storeHostname(
  writes: RecordWrites,
  { Replica, Repository }: NamedReplica,
  records: readonly VolumeRecord[],
  Hostname: string,
): void {
  for (const { ID } of records) {
    const record = writes.view.get('volumeRecord', ID);
    if (record === undefined) continue;
    const entries = record.Hostnames ?? [];
    const own = entries.find((entry) => entry.Replica === Replica);
    if (own?.Hostname === Hostname && own.Repository === Repository) continue;
    const others = entries.filter((entry) => entry !== own);
    if (others.length >= MAX_REPLICA_HOSTNAMES) {
      const writers = writersOf(writes.view, record);
      const oldestUnused = others.findIndex((entry) => !writers.has(entry.Replica));
      if (oldestUnused < 0) continue;
      others.splice(oldestUnused, 1);
    }
    writes.update(record, { Hostnames: [...others, { Replica, Hostname, Repository }] });
  }
}
