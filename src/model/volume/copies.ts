/** What the nodes have of a volume record, apart from its current data. See docs/design/copies.md. */
import { compareText } from '../../base/index.ts';
import type { NodeId } from '../ids.ts';
import type { Timestamp } from '../timestamp.ts';
import type { StandbyAssignment } from './standby.ts';

/**
 * A node can have one copy in each role. After a failover, for example, the former primary has its old volume, and also
 * receives snapshots as the new standby. `hasEnded` means that the node gets no further data in that role.
 */
const STATES = {
  /** The primary is a worker whose report has made a deployment adopt its volume. The cluster did not create that data. */
  claimed: { role: 'primary', hasEnded: false },
  /** The data has moved away, and the node has yet to mark its volume as superseded. */
  outdated: { role: 'primary', hasEnded: true },
  /** The node has marked its volume. That goes to the trash once the current data is on two nodes. */
  superseded: { role: 'primary', hasEnded: true },
  /** Like `outdated`, but the release that wrote the record did not say what becomes of the volume, so it stays. */
  undecided: { role: 'primary', hasEnded: true },
  /** The cluster has nothing left to do there. The node may still have snapshots, and the volume in its trash. */
  retired: { role: 'primary', hasEnded: true },
  /** The node is the standby, and lacks a complete copy of the current generation. */
  receiving: { role: 'standby', hasEnded: false },
  /** A sync of the current generation has reached the standby. Only that node knows how old its copy is. */
  synced: { role: 'standby', hasEnded: false },
  /** The previous standby keeps its complete copy until the new one has one. */
  replaced: { role: 'standby', hasEnded: false },
  /** The copy of a former standby goes to its trash. */
  released: { role: 'standby', hasEnded: true },
  /**
   * The node has reported a volume of a generation that the store has never assigned to it. The cluster has then been
   * restored to a state from before a failover or a move, and two histories continue from the same data.
   */
  newer: { role: 'report', hasEnded: false },
} as const;

export type CopyState = keyof typeof STATES;
export const copyStates = Object.keys(STATES) as CopyState[];
type CopyRole = (typeof STATES)[CopyState]['role'];

/**
 * One entry of `VolumeRecord.Copies`. Every write keeps these invariants, and `findCopyViolation` checks them:
 *
 * 1. A node has at most one copy in each role.
 * 2. A copy has `Until` exactly if its role has ended.
 * 3. Only the record's own node can be `claimed`. Its only other state is `released`, because it has the current data.
 * 4. The node in `Standby.NodeID`, and no other, is `receiving` or `synced`.
 * 5. At most one node is `replaced`, and only while the standby is `receiving`. So at most one node has a copy that
 *    can be promoted.
 */
export interface VolumeCopy {
  readonly NodeID: NodeId;
  readonly State: CopyState;
  /** The highest generation that the copy can have. */
  readonly Generation: number;
  /** When the node lost its role. It cannot have a later snapshot. */
  readonly Until?: Timestamp;
}

type Transitions = Partial<Record<CopyState | 'none', CopyState | 'none'>>;

/** The next state of a copy for each event, in the event's role. A state that is not listed stays as it is. */
const TRANSITIONS = {
  /** A deployment has believed the node's report of a volume. */
  adopted: ['primary', { none: 'claimed' }],
  /** A move, a failover or a restore has continued the data on another node. */
  'moved-away': ['primary', { none: 'outdated', claimed: 'outdated' }],
  /** The record has left the node, which has no volume to set aside. */
  left: ['primary', { none: 'retired', claimed: 'retired' }],
  /** A restore has failed, and has put the node's earlier volume back. */
  'put-back': ['primary', { retired: 'outdated' }],
  /** The node has marked its volume as superseded. */
  marked: ['primary', { outdated: 'superseded', undecided: 'retired' }],
  /** The node has moved its volume to the trash. */
  trashed: ['primary', { superseded: 'retired' }],
  /** The node or the record has been removed, so nothing sets the volume aside. */
  abandoned: ['primary', { outdated: 'retired', superseded: 'retired', undecided: 'retired' }],
  /** The current data has come to the node, and has replaced its volume. */
  arrived: ['primary', { outdated: 'none', superseded: 'none', undecided: 'none', retired: 'none' }],

  /** The node is the standby. */
  assigned: ['standby', { none: 'receiving', released: 'receiving', replaced: 'synced' }],
  /** Another node is the standby. */
  unassigned: ['standby', { receiving: 'released', synced: 'replaced' }],
  /** No node is the standby. */
  dropped: ['standby', { receiving: 'released', synced: 'released', replaced: 'released' }],
  /** A sync has reached the standby. */
  synced: ['standby', { receiving: 'synced', replaced: 'released' }],
  /** The data has a new generation, or its group has a new volume, so no copy is complete. */
  invalidated: ['standby', { synced: 'receiving', replaced: 'released' }],

  'reported-newer': ['report', { none: 'newer' }],
  'reported-older': ['report', { newer: 'none' }],
} as const satisfies Record<string, readonly [CopyRole, Transitions]>;

export interface CopyEvent {
  readonly kind: keyof typeof TRANSITIONS;
  /** Without it, the event affects the copies on all nodes. */
  readonly nodeId?: NodeId;
}

/** A record keeps this many copies that are `retired` or `released`. The snapshots on an earlier node need their IDs. */
const MAX_PAST_COPIES = 32;

/** The fields of a `VolumeRecord` that say where its data is. */
export interface RecordPlaces {
  /** The node with the current data. */
  readonly NodeID: NodeId;
  /** It starts at 1, and each move or restore raises it. */
  readonly Generation: number;
  /** What other nodes have of the data, in the order of `sortCopies`. It changes only through `copiesAfter`. */
  readonly Copies?: readonly VolumeCopy[] | undefined;
  /** The highest generation that a `newer` copy has had. The record skips it, because it stands for other data. */
  readonly SkippedGeneration?: number;
  readonly Standby?: StandbyAssignment | undefined;
}

type WithCopies = Pick<RecordPlaces, 'Copies'>;

export const roleOfCopy = ({ State }: VolumeCopy): CopyRole => STATES[State].role;

export function isSameCopy(a: VolumeCopy, b: VolumeCopy): boolean {
  return a.NodeID === b.NodeID && roleOfCopy(a) === roleOfCopy(b);
}

/** Returns the nodes with a copy in one of these states. The highest generation comes last. */
export function nodesWithCopy({ Copies = [] }: WithCopies, ...states: CopyState[]): NodeId[] {
  return Copies.filter(({ State }) => states.includes(State)).map(({ NodeID }) => NodeID);
}

/** Returns the standby if it has a complete copy. */
export const syncedStandbyOf = (record: WithCopies): NodeId | undefined => nodesWithCopy(record, 'synced')[0];

/** Returns the node with the last complete copy of a volume. A former standby has it until its successor does. */
export const copyHolderOf = (record: WithCopies): NodeId | undefined => nodesWithCopy(record, 'synced', 'replaced')[0];

/** Returns the standby, and the former one for as long as that keeps its copy. */
export const standbysOf = (record: WithCopies): NodeId[] => nodesWithCopy(record, 'receiving', 'synced', 'replaced');

/** Returns the former primaries whose volumes have yet to go to their trash. The most recent one comes last. */
export const formerPrimariesOf = (record: WithCopies): NodeId[] => nodesWithCopy(record, 'outdated', 'superseded');

/** Returns the nodes that have yet to mark their volumes as superseded. */
export const unmarkedNodesOf = (record: WithCopies): NodeId[] => nodesWithCopy(record, 'outdated', 'undecided');

/** Returns the nodes to which the cluster has given the data of a record, now or earlier. */
export function holdersOf({ NodeID, Copies = [] }: RecordPlaces): NodeId[] {
  return [...new Set([NodeID, ...Copies.map((copy) => copy.NodeID)])];
}

/**
 * Reports whether the generation of a volume on another node makes that copy `newer`. A record that has come back from
 * the trash has forgotten its former primaries, but it is ahead of all of them.
 */
export function isForgottenGeneration(record: RecordPlaces, nodeId: NodeId, generation: number): boolean {
  const asPrimary = record.Copies?.find((copy) => copy.NodeID === nodeId && roleOfCopy(copy) === 'primary');
  if (generation <= (asPrimary?.Generation ?? 0)) return false;
  return generation >= record.Generation || nodesWithCopy(record, 'newer').includes(nodeId);
}

/** Puts copies into the order in which a record lists them, so that equal lists compare as equal. */
export function sortCopies(copies: readonly VolumeCopy[]): VolumeCopy[] {
  return copies.toSorted(
    (a, b) => a.Generation - b.Generation || compareText(a.NodeID, b.NodeID) || compareText(a.State, b.State),
  );
}

/** @param stamp The generation and the time with which a role begins or ends. */
function applyEvent(
  copies: readonly VolumeCopy[],
  { kind, nodeId }: CopyEvent,
  stamp: Required<Pick<VolumeCopy, 'Generation' | 'Until'>>,
): VolumeCopy[] {
  const [role, transitions]: readonly [CopyRole, Transitions] = TRANSITIONS[kind];
  const isAffected = (copy: VolumeCopy) => roleOfCopy(copy) === role && (nodeId ?? copy.NodeID) === copy.NodeID;
  const advance = (NodeID: NodeId, copy?: VolumeCopy): VolumeCopy[] => {
    const State = transitions[copy?.State ?? 'none'] ?? copy?.State ?? 'none';
    if (State === 'none') return [];
    if (!STATES[State].hasEnded) return [{ NodeID, State, Generation: stamp.Generation }];
    return [copy?.Until === undefined ? { NodeID, State, ...stamp } : { ...copy, State }];
  };
  if (nodeId !== undefined && !copies.some(isAffected)) return [...copies, ...advance(nodeId)];
  return copies.flatMap((copy) => (isAffected(copy) ? advance(copy.NodeID, copy) : copy));
}

/**
 * Returns the copies of a record after a change. It applies the given events, and then those that follow from the
 * record's node and its standby, so that no caller can forget them.
 *
 * @param before It is `after` for a new record.
 */
export function copiesAfter(
  before: RecordPlaces,
  after: RecordPlaces,
  events: readonly CopyEvent[],
  now: Timestamp,
): VolumeCopy[] {
  const stamp = { Generation: before.Generation, Until: now };
  const all = [...events, ...impliedEvents(before, after)];
  const copies = all.reduce((list, event) => applyEvent(list, event, stamp), after.Copies ?? []);

  const sorted = sortCopies(copies.map((copy) => withCurrentGeneration(after, copy)));
  const past = sorted.filter(({ State }) => State === 'retired' || State === 'released');
  const forgotten = past.slice(0, -MAX_PAST_COPIES);
  return sorted.filter((copy) => !forgotten.includes(copy));
}

function* impliedEvents(before: RecordPlaces, after: RecordPlaces): Generator<CopyEvent> {
  if (after.NodeID !== before.NodeID) {
    yield { kind: 'left', nodeId: before.NodeID };
    yield { kind: 'arrived', nodeId: after.NodeID };
    yield { kind: 'reported-older', nodeId: after.NodeID };
  }
  const standby = after.Standby?.NodeID;
  if (standby === undefined) {
    yield { kind: 'dropped' };
    return;
  }
  for (const nodeId of standbysOf(after)) if (nodeId !== standby) yield { kind: 'unassigned', nodeId };
  yield { kind: 'assigned', nodeId: standby };
}

/** A node that still has its role can get any generation of the record. */
function withCurrentGeneration({ Generation, SkippedGeneration }: RecordPlaces, copy: VolumeCopy): VolumeCopy {
  if (copy.Until !== undefined) return copy;
  return { ...copy, Generation: copy.State === 'newer' ? (SkippedGeneration ?? Generation) : Generation };
}

/** Says which invariant of `VolumeCopy` a record violates, if any. */
export function findCopyViolation(record: RecordPlaces): string | undefined {
  const { Copies = [], Standby } = record;
  for (const copy of Copies) {
    const { NodeID, State, Until } = copy;
    const subject = `the ${State} copy on node ${NodeID}`;
    if (Copies.some((other) => other !== copy && isSameCopy(other, copy))) return `${subject} has a second state`;
    if (STATES[State].hasEnded !== (Until !== undefined)) return `${subject} has the wrong end`;
    if (State !== 'released' && (State === 'claimed') !== (NodeID === record.NodeID))
      return `${subject} contradicts the node of the current data`;
  }
  const [standby, ...others] = nodesWithCopy(record, 'receiving', 'synced');
  if (standby !== Standby?.NodeID || others.length > 0) return 'the copies contradict the standby';
  if (nodesWithCopy(record, 'replaced').length > nodesWithCopy(record, 'receiving').length)
    return 'a former standby keeps a copy that no standby waits for';
  return undefined;
}
