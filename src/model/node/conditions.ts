import type { NodeId } from '../ids.ts';
import { conditionTypes, MAX_CONDITION_MESSAGE, type NodeCondition } from './condition-types.ts';
import type { DiskPressure, Node, RecordingErrors, UnreachablePeers } from './node.ts';

/** The maximum number of unreachable peers that a node reports. */
export const MAX_UNREACHABLE_PEERS = 16;

const none: readonly NodeCondition[] = [];

/*
 * A manager of version 0.2.0 stores the fields that it does not know without validating them. The following functions
 * therefore check the stored report again, and ignore what is malformed.
 */

/** Returns the conditions of a node. A node that is not ready has none, because its last report may be outdated. */
export function conditionsOf(node: Node): readonly NodeCondition[] {
  const report = node.Description?.Internal;
  if (report === undefined || node.Status.State !== 'ready') return none;
  // Disk pressure keeps the field that version 0.2.0 reads and writes.
  const { Conditions, DiskPressure } = report;
  const isIsolated = node.Internal.IsIsolated === true && unreachablePeersOf(node)?.ReachesNone === true;
  if (Conditions === undefined && DiskPressure === undefined && !isIsolated) return none;
  const all = [
    ...(Array.isArray(Conditions) ? Conditions.slice(0, conditionTypes.length).filter(hasValidMessage) : none),
    ...(DiskPressure === undefined ? none : [diskPressureCondition(DiskPressure)]),
    ...(isIsolated ? [ISOLATED] : none),
  ];
  // This orders the conditions, and drops duplicates and unknown types.
  return conditionTypes.flatMap((type) => all.find(({ Type }) => Type === type) ?? []);
}

/** Returns the peers that a ready node cannot reach on the data path, if there are any. */
export function unreachablePeersOf({ Description, Status }: Node): UnreachablePeers | undefined {
  const report = Description?.Internal?.UnreachablePeers;
  if (Status.State !== 'ready' || !Array.isArray(report?.Nodes)) return undefined;
  const isValid = report.Nodes.length <= MAX_UNREACHABLE_PEERS && report.Nodes.every((id) => typeof id === 'string');
  return isValid ? report : undefined;
}

/** Returns why a ready node fails to record its logs or its usage, if it does. */
export function recordingErrorOf({ Description, Status }: Node, subject: keyof RecordingErrors): string | undefined {
  const error: unknown = Description?.Internal?.RecordingErrors?.[subject];
  return Status.State === 'ready' && typeof error === 'string' && isConditionMessage(error) ? error : undefined;
}

/** Reports whether a text is short and has no control characters or line breaks. */
function isConditionMessage(text: string): boolean {
  return text.length <= MAX_CONDITION_MESSAGE && !/[\p{C}\p{Zl}\p{Zp}]/u.test(text);
}

function hasValidMessage(condition: Partial<NodeCondition> | null): condition is NodeCondition {
  return typeof condition?.Message === 'string' && isConditionMessage(condition.Message);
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
