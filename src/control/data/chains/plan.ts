/** Decides which volumes have a continuous backup, and what its next link builds on. See docs/design/continuous-backups.md. */
import { compareText } from '../../../base/index.ts';
import {
  type BackupChain,
  backupChainId,
  backupIntervalOf,
  type ChainSource,
  type ChainState,
  type ChainTip,
  CLUSTER_RESTORE_ID,
  equalCanonical,
  firstRecordOfChain,
  isRehearsal,
  type Service,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { findGroup } from '../../placement/groups/index.ts';
import { canSnapshot, isBeingReplaced, isInRecovery } from '../../volumes/records/index.ts';
import { findRepository } from '../backups/index.ts';

/** A chain gets a new full link after this many hours, which limits the links that a restore reads. */
const MAX_CHAIN_HOURS = 24;
/** Each restic snapshot makes every later command slower. With this many that cannot be deleted, links are stored hourly. */
const MAX_UNPRUNED_LINKS = 500;
/** A restore needs space for all links on its way. An hour therefore ends early if its links exceed this and the full one. */
const MAX_INTERVAL_BYTES = 2 ** 30;
export const HOUR_MS = 3_600_000;

export interface ChainPlan {
  readonly chainId: string;
  readonly Location: string;
  readonly source: ChainSource;
}

/** Returns the replicas that write to a volume and ask for its continuous backup, in the order of `backupGroupOf`. */
export function continuousWriters(view: View, { Claims }: VolumeRecord): Array<{ service: Service; Slot: number }> {
  const writers = Claims.flatMap(({ ServiceID, Slot = 0 }) => {
    const service = view.get('service', ServiceID);
    return service !== undefined && backupIntervalOf(service.Spec) !== undefined ? { service, Slot } : [];
  });
  return writers.sort((a, b) => compareText(a.service.ID, b.service.ID) || a.Slot - b.Slot);
}

function isChained(view: View, record: VolumeRecord): boolean {
  return record.IsPooled === true && record.State !== 'new' && continuousWriters(view, record).length > 0;
}

/** Returns the volumes whose continuous backup has a record too, sorted by name. There are none if the record has no such backup. */
export function chainMembersOf(view: View, record: VolumeRecord): VolumeRecord[] {
  if (!isChained(view, record)) return [];
  const members = new Map([record, ...findGroup(view, record).records].map((each) => [each.ID, each]));
  return [...members.values()].filter((each) => isChained(view, each)).sort((a, b) => compareText(a.Name, b.Name));
}

/** Returns the volumes of a chain, or none if no group has this ID any more. */
export function membersOfChain(view: View, chainId: string): VolumeRecord[] {
  const record = view.get('volumeRecord', firstRecordOfChain(chainId));
  const members = record === undefined ? [] : chainMembersOf(view, record);
  return members[0] !== undefined && backupChainId(members[0].ID) === chainId ? members : [];
}

/** Returns what a chain saves, or `undefined` while it cannot be extended. */
export function planChain(view: View, chainId: string): ChainPlan | undefined {
  const Location = findRepository(view)?.Spec.Location;
  const members = membersOfChain(view, chainId);
  const [first] = members;
  if (Location === undefined || first === undefined || isRehearsal(view)) return undefined;
  if (view.get('node', first.NodeID)?.Status.State !== 'ready') return undefined;
  // A restore may have replaced only some volumes so far, and a state must never mix two instants.
  const isSettled = (record: VolumeRecord) =>
    canSnapshot(record) && !isBeingReplaced(view, record) && !isInRecovery(view, record);
  if (!members.every(isSettled)) return undefined;
  const Volumes = members.map(({ ID, Name, Generation }) => ({ RecordID: ID, Name, Generation }));
  return { chainId, Location, source: { NodeID: first.NodeID, Epoch: view.cluster()?.Internal.Epoch ?? 0, Volumes } };
}

/** Reports whether an append-only repository has so many expired links that new ones are stored only hourly. */
export function isThrottled(view: View): boolean {
  return (findRepository(view)?.Internal.ChainExpiry?.UnprunedLinks ?? 0) > MAX_UNPRUNED_LINKS;
}

/** Returns the time between two links of some volumes, in milliseconds. A group uses the shortest interval of its writers. */
export function intervalOfChain(view: View, members: readonly VolumeRecord[]): number {
  if (isThrottled(view)) return HOUR_MS;
  const writers = members.flatMap((record) => continuousWriters(view, record));
  return Math.min(HOUR_MS, ...writers.flatMap(({ service }) => backupIntervalOf(service.Spec) ?? []));
}

/** Returns the stored state of a chain, if it describes the current repository. */
export function findChain(view: View, chainId: string): BackupChain['Spec'] | undefined {
  const stored = view.get('backupChain', chainId)?.Spec;
  return stored?.Location === findRepository(view)?.Spec.Location ? stored : undefined;
}

/** Returns what the next link can build on, or `undefined` if it must be full. */
export function findTip(view: View, { chainId, source }: ChainPlan): ChainTip | undefined {
  const tip = findChain(view, chainId)?.Tip;
  return equalCanonical(tip?.Source, source) ? tip : undefined;
}

export interface LinkParent {
  readonly state: ChainState;
  /** What a link with this parent is. */
  readonly kind: 'hourly' | 'interval';
}

/** Returns the states on which a link can build, best first. The node may have deleted the snapshots of the best one. */
export function chooseParents(tip: ChainTip, timeMs: number, hourMs: number): LinkParent[] {
  const { Newest, Hourly, Full, IntervalBytes } = tip;
  const isBelowSizeLimit = IntervalBytes <= Math.max(MAX_INTERVAL_BYTES, Full.SizeBytes);
  const isSameHour = isBelowSizeLimit && Math.floor(timeMs / hourMs) === Math.floor(Hourly.TimeMs / hourMs);
  const onNewest = { state: Newest, kind: isSameHour ? 'interval' : 'hourly' } as const;
  if (Newest.ID === Hourly.ID) return [onNewest];
  const onHourly = { state: Hourly, kind: 'hourly' } as const;
  return isSameHour ? [onNewest, onHourly] : [onHourly, onNewest];
}

export interface StoredLink {
  readonly kind: LinkParent['kind'] | 'full';
  readonly state: ChainState;
  readonly sizeBytes: number;
}

/** Returns the tip after a link, or `undefined` if the link has built on a chain that was given up meanwhile. */
export function advanceTip(tip: ChainTip | undefined, Source: ChainSource, link: StoredLink): ChainTip | undefined {
  const { kind, state, sizeBytes } = link;
  const hourly = { Newest: state, Hourly: state, IntervalBytes: 0 };
  if (kind === 'full')
    return { Source, ...hourly, Full: { TimeMs: state.TimeMs, SizeBytes: sizeBytes }, HourlyBytes: 0 };
  if (tip === undefined || tip.Newest.ID === state.ID) return tip;
  if (kind === 'interval') return { ...tip, Newest: state, IntervalBytes: tip.IntervalBytes + sizeBytes };
  return { ...tip, ...hourly, HourlyBytes: tip.HourlyBytes + sizeBytes };
}

/** Returns the tip after a full link was added for one of its hourly states. */
export function renewTip(tip: ChainTip, { state, sizeBytes }: StoredLink): ChainTip {
  return { ...tip, Full: { TimeMs: state.TimeMs, SizeBytes: sizeBytes }, HourlyBytes: 0 };
}

/** Reports whether the hourly state should get a full link too, because restoring it takes too many or too large links. */
export function needsRenewal({ Hourly, Full, HourlyBytes }: ChainTip, hourMs: number): boolean {
  const hours = Math.floor(Hourly.TimeMs / hourMs) - Math.floor(Full.TimeMs / hourMs);
  return HourlyBytes > Full.SizeBytes || Math.abs(hours) >= MAX_CHAIN_HOURS;
}

/** Nothing expires in a damaged repository, or while a recovery may need it. */
export function mayExpireLinks(view: View): boolean {
  const isRecovering =
    view.count('recovery') > 0 || view.get('clusterRestore', CLUSTER_RESTORE_ID)?.IsStarted === false;
  return !isRecovering && findRepository(view)?.Internal.Damage === undefined;
}
