/** What a user can do about each kind of problem. The dashboard shows remedies as buttons, and the diagnosis prints their commands. */

import type { Remedy } from '../contract/index.ts';
import {
  canRebuild,
  describeRejoinedData,
  findRejoinedNode,
  findRepository,
  missingVolumes,
  remedyOfVolume,
} from '../control/index.ts';
import {
  conditionsOf,
  copyHolderOf,
  isHostPath,
  type Node,
  nameOf,
  type ServiceId,
  syncedStandbyOf,
  type VolumeRecord,
} from '../model/index.ts';
import type { View } from '../store/index.ts';
import { formerManagerAddresses } from './stranded-workers.ts';

/** @param id The second part of the problem's key. */
type Rule = (view: View, id: string) => Remedy[];

type HostCommand = 'check-host' | 'read-pool-log' | 'read-space-log';
type ServiceKind =
  'back-up' | 'cancel-canary' | 'explain' | 'read-logs' | 'reset-schedule' | 'run-job' | 'scale-to-one';

/** The page of a node has its usage, and moves its tasks and data. The command looks for the cause on the machine. */
export function inspectNode(node: Node | undefined, Kind: HostCommand): Remedy[] {
  return node === undefined
    ? []
    : [
        { Kind: 'inspect-node', NodeID: node.ID },
        { Kind, RunsOn: nameOf('node', node) },
      ];
}

/** Identifies a node for a remedy, by its hostname unless another node has that too. */
export function referenceTo(view: View, node: Node): { NodeID: string; Name?: string } {
  const Name = nameOf('node', node);
  return { NodeID: node.ID, ...(view.byName('node', Name).length === 1 && { Name }) };
}

function ofService(...kinds: readonly ServiceKind[]): Rule {
  return (view, id) => {
    const service = view.get('service', id);
    return service === undefined ? [] : kinds.map((Kind) => ({ Kind, Service: nameOf('service', service) }));
  };
}

function backupRemedies(view: View, id: string): Remedy[] {
  if (findRepository(view) === undefined) return [{ Kind: 'set-repository' }];
  return id === 'cluster' ? [{ Kind: 'back-up' }] : ofService('back-up')(view, id);
}

function isBeingRestored(view: View, { ID }: VolumeRecord): boolean {
  const recovery = [...view.list('recovery')].find(({ Volumes }) => Volumes.some(({ RecordID }) => RecordID === ID));
  const missing = recovery && missingVolumes(view, recovery).find(({ volume }) => volume.RecordID === ID);
  return missing !== undefined && missing.state !== 'blocked';
}

/** Returns the remedies for data that a recovery cannot restore. Any other problem of a volume has its own. */
function volumeRemedies(view: View, id: string): Remedy[] {
  const record = view.get('volumeRecord', id);
  if (record === undefined || isBeingRestored(view, record)) return [];
  if (canRebuild(view, record)) return [{ Kind: 'add-node' }];
  const restores = isHostPath(record.Name) ? [] : [remedyOfVolume('list-snapshots', record)];
  // The warning about the failover has the remedy that uses the standby's copy.
  const hasCopy = view.get('node', copyHolderOf(record) ?? '') !== undefined;
  return hasCopy ? restores : [...restores, remedyOfVolume('reset-volume', record)];
}

function openTimeline(view: View, id: string): Remedy[] {
  const record = view.get('volumeRecord', id);
  return record === undefined ? [] : [remedyOfVolume('list-snapshots', record)];
}

const inspectIngress: Rule = () => [{ Kind: 'inspect-ingress' }];
const listOperations: Rule = () => [{ Kind: 'list-operations' }];

/** The rules by the first two parts of a key, or else by its first part. */
const rules: Readonly<Record<string, Rule>> = {
  service: ofService('explain'),
  route: ofService('explain'),
  rollout: ofService('explain'),
  outage: ofService('read-logs'),
  canary: ofService('cancel-canary'),
  'cron-run': ofService('read-logs', 'run-job'),
  'cron-clock': ofService('reset-schedule'),
  ingress: inspectIngress,
  certificate: inspectIngress,
  'outage/ingress': inspectIngress,
  'outage/omitted': inspectIngress,
  'ingress/disabled': () => [{ Kind: 'enable-ingress' }],
  'data-path': () => [{ Kind: 'check-network' }],
  backup: backupRemedies,
  'backup-size': backupRemedies,
  'backup-omission': backupRemedies,
  'backup-damage': () => [{ Kind: 'repair-backups' }],
  'backup-repository': () => [{ Kind: 'verify-backups' }],
  volume: volumeRemedies,
  standby: openTimeline,
  failover: openTimeline,
  split: ofService('scale-to-one'),
  'volume-pool': (view, id) => inspectNode(view.get('node', id), 'read-pool-log'),
  'early-deletion': (view, id) => inspectNode(view.get('node', id), 'read-space-log'),
  conversion: listOperations,
  move: listOperations,
  restore: listOperations,
  image: () => [{ Kind: 'list-images' }],
  registry: () => [{ Kind: 'list-images' }],
  notify: () => [{ Kind: 'list-destinations' }],
};

/** Returns the remedies that follow from the key of a problem. A warning whose remedy depends on more than that has its own. */
export function remediesOfProblem(view: View, key: string): Remedy[] {
  const [kind = '', id = ''] = key.split('/');
  const rule = rules[`${kind}/${id}`] ?? rules[kind];
  return rule?.(view, id) ?? [];
}

export function remediesOfNode(view: View, node: Node): Remedy[] {
  const { State } = node.Status;
  if (State === 'down') return remediesOfDownNode(view, node);
  if (State !== 'ready' || conditionsOf(node).length > 0) return [{ Kind: 'check-host', RunsOn: nameOf('node', node) }];
  const { Availability = 'active' } = node.Spec;
  return Availability === 'active' ? [] : [{ Kind: 'activate-node', NodeID: node.ID }];
}

/** Reports whether a node's daemon waits for the unlock key after each start. The managers cannot see that it does. */
export function locksAtStart(view: View, { Internal }: Node): boolean {
  const hasAutolock = view.cluster()?.Spec.EncryptionConfig?.AutoLockManagers === true;
  return hasAutolock && Internal.Role === 'manager' && !Internal.HasLeft;
}

function remediesOfDownNode(view: View, node: Node): Remedy[] {
  const { MarkedDown, HasLeft } = node.Internal;
  const replacement: Remedy = { Kind: 'replace-node', NodeID: node.ID };
  if (findRejoinedNode(view, node) !== undefined) return [replacement];
  if (formerManagerAddresses(view, node).length > 0) return [{ Kind: 'print-join-command' }, replacement];
  const RunsOn = nameOf('node', node);
  const start: Remedy[] = MarkedDown?.HasLostDaemon && !HasLeft ? [{ Kind: 'start-daemon', RunsOn }] : [];
  const unlock: Remedy[] = locksAtStart(view, node) ? [{ Kind: 'unlock-manager', RunsOn }] : [];
  return [...start, ...unlock, replacement];
}

/** Removes the advice to replace certain nodes. That would interfere with their failovers, which need no help. */
export function withoutReplacement<Entry extends { readonly Remedies?: Remedy[] }>(
  entry: Entry,
  nodeIds: ReadonlySet<string>,
): Entry {
  const isReplacement = (remedy: Remedy) => remedy.Kind === 'replace-node' && nodeIds.has(remedy.NodeID);
  if (!entry.Remedies?.some(isReplacement)) return entry;
  return { ...entry, Remedies: entry.Remedies.filter((remedy) => !isReplacement(remedy)) };
}

/** Returns the remedies for a service that is missing tasks, including those for its data on a node that is down. */
export function remediesOfService(view: View, id: ServiceId): Remedy[] {
  const general = remediesOfProblem(view, `service/${id}`);
  const records = [...view.find('volumeRecord', 'service', id)];
  for (const record of records) {
    const node = view.get('node', record.NodeID);
    // A standby loses less than a backup, and the warning about its failover has that remedy.
    if (node?.Status.State !== 'down' || syncedStandbyOf(record) !== undefined) continue;
    const rejoined = describeRejoinedData(
      view,
      records.filter(({ NodeID }) => NodeID === node.ID),
    );
    if (rejoined !== undefined) return [rejoined.reset, ...remediesOfNode(view, node), ...general];
    const ofNode = remediesOfNode(view, node);
    if (canRebuild(view, record)) return [...ofNode, ...general];
    if (record.LastBackup !== undefined) return [...ofNode, remedyOfVolume('list-snapshots', record), ...general];
    // The node has the only copy, so replacing it would not bring the service back.
    return [...ofNode.filter(({ Kind }) => Kind !== 'replace-node'), ...general];
  }
  return general;
}
