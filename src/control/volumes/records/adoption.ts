/** Gives records to data that is already in use: that of version 0.3, and host paths whose service now requires them. No task restarts. */

import {
  bindingOf,
  type Service,
  type StoredStack,
  type Task,
  volumeAffinityOf,
  volumeLocationId,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { parseSlotKey, replaceTask, type SlotKey } from '../../replicas/tasks/index.ts';
import { putIfUnchanged, unchanged } from '../../runtime/writes.ts';
import { findVolumeRecord, placeOf, type RecordWrites, recordsOfSlot } from './records.ts';
import { namedAfter, replicaUses, volumeUses } from './uses.ts';

const MAX_SITES_PER_PASS = 100;

/** Reports whether something that version 0.3 has stored is not in the records yet. No task may be placed by the records until it is. */
export function isAdoptingVolumes(view: View): boolean {
  const [location] = view.list('volumeLocation');
  const [stack] = view.find('stack', 'has', 'volumes');
  return (location ?? stack) !== undefined;
}

/**
 * Adopts the data of a slot, and reports whether there was any to adopt.
 *
 * @param last The newest task that has run. It gets bindings, so that its data is adopted only once.
 */
export function adoptSlot(writes: RecordWrites, service: Service, key: SlotKey, last: Task | undefined): boolean {
  const { view } = writes;
  const { slotRef } = parseSlotKey(key);
  const slot = slotRef.kind === 'slot' ? slotRef.slot : undefined;
  const location = slot === undefined ? undefined : view.get('volumeLocation', volumeLocationId(service.ID, slot));
  const node = view.get('node', last?.NodeID ?? '');
  const bindings = last?.Internal.Volumes ?? [];
  const uses = last === undefined || node === undefined ? [] : volumeUses(view, last, node);
  const unbound = uses.filter(({ name, isWritable }) => isWritable && !bindings.some(({ Name }) => Name === name));
  // A move or a restore leaves a location that is newer than the last task.
  const isLocationCurrent =
    location !== undefined && (unbound.length === 0 || location.TaskVersion >= (last?.Version.Index ?? 0));
  const place = isLocationCurrent ? location : node && placeOf(node);
  if (place === undefined || (location === undefined && unbound.length === 0)) return false;

  const { NodeID, Hostname } = place;
  const IsRequired = volumeAffinityOf(service.Spec) === 'require';
  const declared = [...uses, ...replicaUses(service, slot, view.get('node', NodeID))];
  const names = new Set([...unbound.map(({ name }) => name), ...(isLocationCurrent ? location.Volumes : [])]);
  const records = Array.from(names, (name) => {
    const use = declared.find((each) => each.name === name) ?? { name, stack: undefined };
    return (
      findVolumeRecord(view, NodeID, name) ??
      writes.create({ ...namedAfter(use), NodeID, Hostname, State: 'unmarked', IsRequired })
    );
  });
  // The data of an old task in the history must not displace what the slot has since got on another node.
  if (recordsOfSlot(view, key).every((record) => record.NodeID === NodeID)) writes.settle(key, records);
  else
    for (const record of records)
      if (record.Claims.length === 0) writes.update(record, { Released: { Reason: 'left-behind' } });
  if (location !== undefined)
    writes.add({
      preconditions: [unchanged('volumeLocation', location)],
      changes: [{ kind: 'remove', table: 'volumeLocation', id: location.ID }],
    });
  if (last !== undefined) {
    const Volumes = [...bindings, ...records.map((record) => ({ ...bindingOf(record), IsRequired }))];
    writes.add(replaceTask(last, { ...last, Internal: { ...last.Internal, Volumes } }));
  }
  return true;
}

/** Turns some of the sites that a stack has remembered into records, newest first. The slots must have been adopted before. */
export function adoptStackSites(writes: RecordWrites, stack: StoredStack): void {
  const { view } = writes;
  for (const { Name, NodeID, Hostname, Slot } of stack.Volumes.slice(-MAX_SITES_PER_PASS).reverse()) {
    if (findVolumeRecord(view, NodeID, Name) !== undefined) continue;
    const isUsedElsewhere = [...view.find('volumeRecord', 'volume', Name)].some(({ Claims }) => Claims.length > 0);
    const Released = { Reason: isUsedElsewhere ? 'surplus' : 'unused', Slot } as const;
    // Another name may be that of an external volume, which the stack does not own.
    const owner = Name.startsWith(`${stack.Spec.Name}_`) && { Stack: stack.Spec.Name };
    writes.create({ Name, NodeID, Hostname, ...owner, State: 'unmarked', IsRequired: true, Released });
  }
  writes.add(putIfUnchanged('stack', { ...stack, Volumes: stack.Volumes.slice(0, -MAX_SITES_PER_PASS) }));
}
