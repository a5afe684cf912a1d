import { formatBytes, type Instant } from '../base/index.ts';
import type { ClusterStatus } from '../contract/index.ts';
import { stackOf, visibleView } from '../control/index.ts';
import { errorReasonOf, isTerminal, nameOf, type Permissions, type Task } from '../model/index.ts';
import { servicesFor, type View } from '../store/index.ts';

/** A job can succeed although it has lost a process, so it is reported for a day after its end. */
const ENDED_REPORT_MS = 86_400_000;

/**
 * Names the services in which the kernel has killed a child process for lack of memory. The kill of a main process is a failure
 * of its task, and is reported as that.
 *
 * @param now The store time.
 */
export function oomKillWarnings(
  view: View,
  permissions: Permissions | undefined,
  now: Instant,
): ClusterStatus['Warnings'] {
  const hasLostChild = ({ Status, Internal }: Task) => {
    if (!Status.ContainerStatus?.HasOomKill || errorReasonOf(Status) === 'exit-out-of-memory') return false;
    return !isTerminal(Status.State) || (Status.State === 'complete' && now - Internal.AppliedAt < ENDED_REPORT_MS);
  };
  return servicesFor(visibleView(view, permissions), 'status').flatMap((service) => {
    const task = [...view.tasksOfService(service.ID)].find(hasLostChild);
    if (task === undefined) return [];
    const limit = view.template(service.ID, task.Internal.SpecVersion)?.Spec.Resources?.Limits?.MemoryBytes;
    const advice = limit ? `raise its memory limit of ${formatBytes(Number(limit))}` : 'free memory on its node';
    const subject = `task ${task.ID} of service ${nameOf('service', service)}`;
    const Stack = stackOf(service);
    return {
      Message: `the kernel has killed a child process in ${subject} for lack of memory: ${advice}`,
      ...(Stack && { Stack }),
    };
  });
}
