/** Starts and follows the volume operations of a deployment: its moves and restores, a rollback of its data, and its upgrades. */
import { type Instant, plainMessageOf, RucheError, unreachable } from '../../../../base/index.ts';
import {
  type DataUpgrade,
  newId,
  type StoredStack,
  type TakenSnapshot,
  type VolumeOperation,
  type VolumeStep,
  volumesOfSnapshot,
} from '../../../../model/index.ts';
import type { Transaction, View } from '../../../../store/index.ts';
import { SECOND_COPY_MESSAGE } from '../../../replicas/tasks/index.ts';
import type { WriteContext } from '../../../runtime/write-context.ts';
import { findOperation } from '../../../volumes/records/index.ts';
import { lacksSecondCopy, readRolloutState } from './rollout-state.ts';
import type { Batch } from './write-batch.ts';

export type OperationRequest =
  | { readonly kind: 'step'; readonly step: VolumeStep }
  | { readonly kind: 'rollback'; readonly snapshot: TakenSnapshot }
  | { readonly kind: 'upgrade'; readonly upgrade: DataUpgrade };

/**
 * Plans the operation `id` for a stack, and returns its creation, or `undefined` if there is nothing left to do. It throws a
 * `RucheError` if the operation is impossible. It is passed in, because the planners are in an area beside this one.
 */
export type CreateOperation = (
  view: View,
  request: OperationRequest & { readonly id: string; readonly stack: StoredStack },
  now: Instant,
) => Transaction | undefined;

export interface OperationContext extends WriteContext {
  readonly view: View;
  readonly batch: Batch;
  readonly createOperation: CreateOperation;
}

export type OperationStart =
  | { readonly state: 'started'; readonly id: string }
  | { readonly state: 'needless' }
  | { readonly state: 'waiting' | 'failed'; readonly reason: string };

/** Adds the creation of an operation to the batch, unless the deployment has to wait first. */
export function startOperation(
  stack: StoredStack,
  request: OperationRequest,
  context: OperationContext,
): OperationStart {
  const { view, batch, now } = context;
  // A rollback needs no new image, and nothing may delay it.
  if (request.kind !== 'rollback' && lacksSecondCopy(readRolloutState(view, stack, now)))
    return { state: 'waiting', reason: SECOND_COPY_MESSAGE };
  // After an election, the state of a node is unknown until it reconnects or counts as down.
  if (nodesOf(view, request).some((id) => view.get('node', id)?.Status.State === 'unknown'))
    return { state: 'waiting', reason: 'waiting for the nodes with the data' };

  const id = newId(context.random);
  try {
    const creation = context.createOperation(view, { ...request, id, stack }, now);
    if (creation === undefined) return { state: 'needless' };
    batch.add(creation);
    return { state: 'started', id };
  } catch (error) {
    if (!(error instanceof RucheError)) throw error;
    return { state: 'failed', reason: plainMessageOf(error) };
  }
}

function nodesOf(view: View, request: OperationRequest): string[] {
  const nodesWith = (name: string) => Array.from(view.find('volumeRecord', 'volume', name), ({ NodeID }) => NodeID);
  switch (request.kind) {
    case 'step': {
      const { NodeID, Approved } = request.step;
      return [NodeID ?? [], ...Approved.Volumes.map(({ Name }) => nodesWith(Name))].flat();
    }
    case 'rollback':
      return volumesOfSnapshot(request.snapshot).flatMap(nodesWith);
    case 'upgrade':
      return nodesWith(request.upgrade.Volume);
    default:
      return unreachable(request);
  }
}

export type OperationState =
  | { readonly state: 'running' | 'complete'; readonly operation: VolumeOperation }
  /** The store forgets an operation a day after its end, and with the restore of a cluster. */
  | { readonly state: 'failed'; readonly reason: string; readonly operation: VolumeOperation | undefined };

export function followOperation(view: View, id: string | undefined): OperationState {
  const operation = findOperation(view, id ?? '');
  if (operation === undefined) return { state: 'failed', reason: 'its result is unknown', operation };
  const { Phase, Error: reason = 'it has failed' } = operation.Status;
  if (Phase === 'failed') return { state: 'failed', reason, operation };
  return { state: Phase === 'complete' ? 'complete' : 'running', operation };
}
