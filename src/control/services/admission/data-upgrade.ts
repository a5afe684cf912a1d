import { advise, cancellationOfDeployment, nameOf, orRun, STACK_LABEL, stackId } from '../../../model/index.ts';
import type { ProposedWrite, Violation } from './rule.ts';

/**
 * Finds a change of a database whose data is being upgraded. The deployment must write its own spec once the data has
 * been replaced, whatever has happened to the service, and that would undo the change.
 */
export function changeDuringUpgrade({ view, live }: ProposedWrite): Violation[] {
  const stack = view.get('stack', stackId(live?.Spec.Labels?.[STACK_LABEL] ?? ''));
  if (live === undefined || stack === undefined) return [];
  // An upgrade that has not started fails if its service has changed.
  const [upgrade] = stack.Deployment.Upgrades ?? [];
  if (upgrade?.Service !== nameOf('service', live) || upgrade.OperationID === undefined) return [];
  const cancellation = upgrade.IsSwitched ? undefined : cancellationOfDeployment(stack);
  const problem = advise`its data is being upgraded to ${upgrade.To}; wait for that${orRun(cancellation)}`;
  return [{ code: 'data-at-risk', problem }];
}
