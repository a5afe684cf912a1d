import { isJob, type Service } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isLive, isPrimary } from '../../replicas/tasks/index.ts';

/**
 * Explains why new tasks could not use a service, if all tasks that get its traffic are on disconnected nodes. Such a
 * node keeps serving the tasks that it knows, but it does not learn the addresses of new ones. It soon returns or is
 * marked as down. Reads all tasks of the service.
 */
export function describeDisconnection(view: View, service: Service): string | undefined {
  if (isJob(service.Spec)) return undefined;
  const running = [...view.tasksOfService(service.ID)].filter(
    (task) => isLive(task) && task.Status.State === 'running',
  );
  const primary = running.find((task) => isPrimary(view, task));
  const serving = primary === undefined ? running : [primary];
  const isDisconnected =
    serving.length > 0 && serving.every(({ NodeID = '' }) => view.get('node', NodeID)?.Status.State === 'disconnected');
  return isDisconnected ? `new tasks cannot reach ${service.Spec.Name} while its node is disconnected` : undefined;
}
