import { formatList } from '../../base/index.ts';
import type { Problem } from '../../contract/index.ts';
import {
  claimsPrimary,
  describeMissingPrimary,
  isKnownToRun,
  needsPrimary,
} from '../../control/replicas/tasks/index.ts';
import { advise, nameOf, type Service } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { hintFields } from './hints.ts';

/** Returns a problem if a service has no primary, or if several tasks claim that role. */
export function primaryProblems(view: View, service: Service): Problem[] {
  if (!needsPrimary(service)) return [];
  const running = [...view.tasksOfService(service.ID)].filter((task) => isKnownToRun(view, task));
  // The reason why no task runs is more useful.
  if (running.length === 0) return [];
  const missing = describeMissingPrimary(view, service);
  if (missing !== undefined) {
    const hint = advise`The application elects its primary. Check ruche.probe.primary, and run "${{ Kind: 'read-logs', Service: nameOf('service', service) }}".`;
    return [{ Reason: 'probe', Message: missing, ...hintFields(hint), Current: true, Count: 0 }];
  }
  const claimants = running.filter((task) => claimsPrimary(view, task));
  if (claimants.length < 2) return [];
  const names = claimants.map(({ Slot }) => `${service.Spec.Name}.${Slot}`).sort();
  const Message = `several tasks pass the primary probe: ${formatList(names)}`;
  const Hint =
    'Only one gets the traffic. Check that the members reach each other, and that a standby fails the probe.';
  return [{ Reason: 'probe', Message, Hint, Current: true, Count: claimants.length }];
}
