/** Recognizes a host that has joined the cluster again. It gets a new node ID, but it normally keeps its volumes. */

import { commandOf, type Remedy } from '../../../contract/index.ts';
import { clockOffsetMs, type Node, type NodeId, nameOf, type VolumeRecord } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isLeftBehind } from './records.ts';

/** A host can join again before the managers have marked its former node as down. That takes less than this. */
const DETECTION_MS = 60_000;

/**
 * Returns the node as which the host of a node that is down has joined again.
 *
 * A worker chooses its own hostname and address, so it could pose as that host. Only a node that has joined since the
 * other one was lost counts, because that takes a join token.
 */
export function findRejoinedNode(view: View, former: Node | undefined): Node | undefined {
  const { DownSince } = former?.Internal ?? {};
  if (former?.Status.Addr === undefined || DownSince === undefined) return undefined;
  const earliest = Math.max(Date.parse(former.CreatedAt), DownSince + clockOffsetMs(view) - DETECTION_MS);
  return view
    .byName('node', nameOf('node', former))
    .find(
      ({ Status, CreatedAt }) =>
        Status.State !== 'down' && Status.Addr === former.Status.Addr && Date.parse(CreatedAt) > earliest,
    );
}

/**
 * Reports whether a node can be the host of a former node. Nothing is known about a node that has been removed, so any
 * node can be its host. Data follows such a claim only after a user has chosen that node.
 */
export function mayBeSameHost(view: View, formerId: NodeId, nodeId: string): boolean {
  const former = view.get('node', formerId);
  return former === undefined || findRejoinedNode(view, former)?.ID === nodeId;
}

/**
 * Reports whether a rejoined host proves that the tasks of its former node have stopped. A host can join only after it
 * has finished leaving, and no container survives a reboot. Without either, as when the daemon's state was deleted, the
 * old containers can still run beside the new node.
 */
export function hasRejoinedWithoutTasks(view: View, former: Node): boolean {
  const rejoined = findRejoinedNode(view, former);
  if (rejoined === undefined) return false;
  const bootIds = [former, rejoined].map(({ Internal }) => Internal.BootID);
  return former.Internal.HasLeft === true || (!bootIds.includes(undefined) && bootIds[0] !== bootIds[1]);
}

/** Reports whether a record has data that must be kept although no service uses it, as after the removal of its stack. */
export function isUnusedButRequired(record: VolumeRecord): boolean {
  return record.Claims.length === 0 && record.IsRequired && !isLeftBehind(record);
}

export interface RejoinedData {
  readonly reset: Remedy;
  /** The command, and the conditions under which it loses nothing. */
  readonly remedy: string;
  /** What has happened, and the remedy. */
  readonly advice: string;
}

/**
 * Says how to continue with volumes on a host that has joined again, or returns `undefined` if it has not.
 *
 * @param records Those of one node. Those that no service uses count only if their data is required.
 */
export function describeRejoinedData(view: View, records: readonly VolumeRecord[]): RejoinedData | undefined {
  const former = view.get('node', records[0]?.NodeID ?? '');
  const rejoined = findRejoinedNode(view, former);
  // The replica of a global service cannot change its node.
  const isMovable = (record: VolumeRecord) =>
    isUnusedButRequired(record) || (record.Claims.length > 0 && record.Claims.every(({ Slot }) => Slot !== undefined));
  const names = records.filter(isMovable).map(({ Name }) => Name);
  if (former === undefined || rejoined === undefined || names.length === 0) return undefined;

  const reset: Remedy = { Kind: 'use-copy', Volumes: names.sort(), Node: rejoined.ID };
  const check = hasRejoinedWithoutTasks(view, former) ? '' : 'remove the containers of its old tasks there, and ';
  const remedy = `if it still has the data, ${check}continue without a loss: ${commandOf(reset)}`;
  return { reset, remedy, advice: `${nameOf('node', rejoined)} has joined again as a new node; ${remedy}` };
}
