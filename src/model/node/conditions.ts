import type { NodeId } from '../ids.ts';
import { conditionTypes, type NodeCondition } from './condition-types.ts';
import type { DiskPressure, Node, RecordingErrors, UnreachablePeers } from './node.ts';

/** The maximum number of unreachable peers that a node reports. */
export const MAX_UNREACHABLE_PEERS = 16;

const none: readonly NodeCondition[] = [];

/** Returns the conditions of a node. A node that is not ready has none, because its last report may be outdated. */
export function conditionsOf(node: Node): readonly NodeCondition[] {
  const report = node.Description?.Internal;
  if (report === undefined || node.Status.State !== 'ready') return none;
  const { Conditions, DiskPressure } = report;
  const isIsolated = node.Internal.IsIsolated === true && unreachablePeersOf(node)?.ReachesNone === true;
  if (Conditions === undefined && DiskPressure === undefined && !isIsolated) return none;
  const all = [
    ...(Conditions ?? none),
    ...(DiskPressure === undefined ? none : [diskPressureCondition(DiskPressure)]),
    ...(isIsolated ? [ISOLATED] : none),
  ];
  // This orders the conditions, and drops duplicates.
  return conditionTypes.flatMap((type) => all.find(({ Type }) => Type === type) ?? []);
}

/** Returns the peers that a ready node cannot reach on the data path, if there are any. */
export function unreachablePeersOf({ Description, Status }: Node): UnreachablePeers | undefined {
  return Status.State === 'ready' ? Description?.Internal?.UnreachablePeers : undefined;
}

/** Reports whether a node is still ready, but has announced that its host is shutting down. */
export function isShuttingDown({ Description, Status }: Node): boolean {
  return Status.State === 'ready' && Description?.Internal?.IsShuttingDown === true;
}

/** Returns why a ready node fails to record its logs or its usage, if it does. */
export function recordingErrorOf({ Description, Status }: Node, subject: keyof RecordingErrors): string | undefined {
  return Status.State === 'ready' ? Description?.Internal?.RecordingErrors?.[subject] : undefined;
}

/** The conditions that a node has at this moment, according to itself. */
export interface OwnHealth {
  readonly nodeId: NodeId;
  readonly conditions: readonly NodeCondition[];
  readonly diskPressure: DiskPressure | undefined;
}

/** Adds the local node's conditions to its stored object. A sole manager with a broken disk cannot store them. */
export function withOwnHealth(node: Node, own: OwnHealth | undefined): Node {
  if (own?.nodeId !== node.ID || (own.conditions.length === 0 && own.diskPressure === undefined)) return node;
  const { conditions: Conditions, diskPressure: DiskPressure } = own;
  const Internal = { ...node.Description?.Internal, Conditions, ...(DiskPressure && { DiskPressure }) };
  return { ...node, Description: { ...node.Description, Internal } };
}

const ISOLATED: NodeCondition = {
  Type: 'data-path-unreachable',
  Message: 'no other node responds to this node on the overlay networks',
};

function diskPressureCondition({ Path, Resource }: DiskPressure): NodeCondition {
  return { Type: 'disk-pressure', Message: `the file system of ${Path} is almost out of ${Resource}` };
}
