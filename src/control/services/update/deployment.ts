/** What the deployment of a stack means for the updates that it starts. */

import { type Service, updateDeadlineMs } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { deployingStack } from '../../replicas/state/index.ts';

/** Returns how long a new task of the service's current update may take to run, or `undefined` for no limit. */
export function rolloutDeadlineMs(view: View, service: Service): number | undefined {
  return updateDeadlineMs(service.Spec, deployingStack(view, service)?.Deployment.TimeoutMs);
}

/** Reports whether the update belongs to a rollback of its stack. The service's previous spec is then the bad release. */
export function isStackRollback(view: View, service: Service): boolean {
  const stack = deployingStack(view, service);
  return stack?.History.at(-1)?.Origin === 'rollback' || stack?.Deployment.Rollback !== undefined;
}
