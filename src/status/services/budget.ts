import type { Problem, ServiceSummary } from '../../contract/index.ts';
import { AvailabilityBudget, drainObstacle, isOnDrained, updateObstacle } from '../../control/index.ts';
import { advise, nameOf, type Service } from '../../model/index.ts';
import type { View } from '../../store/index.ts';

type BudgetStatus = NonNullable<ServiceSummary['Budget']>;

import { hintFields } from './hints.ts';

/** Returns `undefined` for a service without an availability budget. */
export function summarizeBudget(view: View, service: Service): BudgetStatus | undefined {
  // The store time stands still in an idle cluster. That is harmless only for a blocked drain, whose end is a write.
  const lasting = AvailabilityBudget.of(view, service);
  const current = AvailabilityBudget.of(view, service, view.storeTime);
  if (lasting === undefined || current === undefined) return undefined;
  const Blocked: BudgetStatus['Blocked'] = [];
  const update = updateObstacle(service);
  if (update !== undefined) Blocked.push({ Operation: 'update', Message: `the update waits: ${update}` });
  for (const { task } of current.members) {
    const node = view.get('node', task.NodeID ?? '');
    const obstacle = isOnDrained(view, task) ? drainObstacle(view, current, task) : undefined;
    if (node === undefined || obstacle === undefined || Blocked.some(({ NodeID }) => NodeID === node.ID)) continue;
    Blocked.push({
      Operation: 'drain',
      NodeID: node.ID,
      Message: `the drain of ${nameOf('node', node)} waits: ${obstacle}`,
    });
  }
  return { MaxUnavailable: lasting.limit, Unavailable: lasting.unavailable(), Blocked };
}

/** Returns a problem for each operation that waits for the service's availability budget. */
export function budgetProblems({ Name, Budget }: ServiceSummary): Problem[] {
  const hint = advise`It continues when the members are ready. To accept an outage instead, run "${{ Kind: 'force-rollout', Service: Name }}".`;
  return (Budget?.Blocked ?? []).map(({ Message }) => ({
    Reason: 'budget',
    Message,
    ...hintFields(hint),
    Current: true,
    Count: 0,
  }));
}
