import type { Service } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { deployingStack, findDisconnection, findDisconnections } from '../../replicas/state/index.ts';
import { isForced } from './budget.ts';

/**
 * Returns a wait if the old tasks must stay for now, because new ones could not reach another service of the stack. A rollback never
 * waits. In a deployment, the wait has no obstacle, because that would suspend the deadline. The deployment reports the cause itself.
 *
 * @param dirty The number of slots that still have an old task.
 */
export function disconnectionWait(
  view: View,
  service: Service,
  dirty: number,
): { readonly obstacle?: string } | undefined {
  if (service.UpdateStatus?.State === 'rollback_started') return undefined;
  const stack = deployingStack(view, service);
  const isReleased = stack?.Deployment.Services.some(
    ({ Name, Action }) => Name === service.Spec.Name && Action !== 'none',
  );
  if (stack !== undefined && isReleased) return findDisconnections(view, stack).size > 0 ? {} : undefined;
  const obstacle = dirty === 0 || isForced(service) ? undefined : findDisconnection(view, service);
  return obstacle === undefined ? undefined : { obstacle };
}
