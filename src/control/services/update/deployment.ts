/** What the deployment of a stack means for the updates that it starts. */

import { type Service, updateDeadlineMs } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { deployingStack, findDisconnections } from '../../replicas/state/index.ts';

/** Returns how long a new task of the service's current update may take to run, or `undefined` for no limit. */
export function rolloutDeadlineMs(view: View, service: Service): number | undefined {
  return updateDeadlineMs(service.Spec, deployingStack(view, service)?.Deployment.TimeoutMs);
}

/** Reports whether the update belongs to a rollback of its stack. The service's previous spec is then the bad release. */
export function isStackRollback(view: View, service: Service): boolean {
  const stack = deployingStack(view, service);
  return stack?.History.at(-1)?.Origin === 'rollback' || stack?.Deployment.Rollback !== undefined;
}

/** Reports whether the old tasks must stay for now, because new ones could not reach another service of the stack. */
export function awaitsDisconnectedService(view: View, service: Service): boolean {
  const stack = service.UpdateStatus?.State === 'updating' ? deployingStack(view, service) : undefined;
  return stack !== undefined && findDisconnections(view, stack).size > 0;
}
