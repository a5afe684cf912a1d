import {
  advise,
  cancellationOfDeployment,
  nameOf,
  orRun,
  type Service,
  STACK_LABEL,
  stackId,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';

/**
 * Refuses a manual change of a database whose data is being upgraded. The deployment must write its own spec once the
 * data has been replaced, whatever has happened to the service, and that would undo the change.
 *
 * @throws {RucheError} `stack-conflict`
 */
export function refuseChangeDuringUpgrade(view: View, service: Service): void {
  const name = nameOf('service', service);
  const stack = view.get('stack', stackId(service.Spec.Labels?.[STACK_LABEL] ?? ''));
  // An upgrade that has not started fails if its service has changed.
  const [upgrade] = stack?.Deployment.Upgrades ?? [];
  if (stack === undefined || upgrade?.Service !== name || upgrade.OperationID === undefined) return;
  const cancellation = upgrade.IsSwitched ? undefined : cancellationOfDeployment(stack);
  const reason = advise`the data of ${name} is being upgraded to ${upgrade.To}; wait for that${orRun(cancellation)}`;
  throw controlError('stack-conflict', { reason });
}
