/** Says whether a cancellation is worth recommending. The planners refuse one after the point of no return. */

import type { Remedy } from '../../commands/index.ts';
import {
  changesNode,
  hasOperationEnded,
  type OperationPhase,
  type VolumeOperation,
} from '../volume-operation/volume-operation.ts';
import type { StoredStack } from './stack.ts';

const FINAL_PHASES: readonly OperationPhase[] = ['swapping', 'switching', 'opening', 'reverting', 'starting'];

/** Returns the remedy that cancels a move, a restore or an upgrade, unless that is putting its data in place or has done so. */
export function cancellationOfOperation(operation: VolumeOperation): Remedy | undefined {
  const { ID: OperationID, Spec, Status } = operation;
  if (hasOperationEnded(operation) || FINAL_PHASES.includes(Status.Phase)) return undefined;
  if (Spec.Source.Kind === 'upgrade') return { Kind: 'cancel-deployment', Stack: Spec.Stack ?? '' };
  return { Kind: changesNode(Spec.Source) ? 'cancel-move' : 'cancel-restore', OperationID };
}

/** Returns the remedy that cancels a deployment, unless that waits for a change of its data or only cleans up. */
export function cancellationOfDeployment({ Spec, Deployment }: StoredStack): Remedy | undefined {
  const { Phase, Data, VolumeSteps } = Deployment;
  if (Phase !== 'rollout' || VolumeSteps?.IsRunning || Data?.Phase === 'restoring') return undefined;
  return { Kind: 'cancel-deployment', Stack: Spec.Name };
}
