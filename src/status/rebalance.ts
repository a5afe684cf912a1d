import type { Instant } from '../base/index.ts';
import type { ClusterStatus } from '../contract/index.ts';
import { stackOf } from '../control/index.ts';
import { nameOf, type Permissions, type Service } from '../model/index.ts';
import type { View } from '../store/index.ts';

/** How long `ruche status` reports a failed rebalancing, in milliseconds. */
const FAILURE_REPORTED_MS = 60 * 60_000;

export function rebalancedServices(view: View, permissions: Permissions | undefined): readonly Service[] {
  return [...view.find('service', 'has', 'rebalance')].filter(
    (service) => permissions === undefined || permissions.views(stackOf(service)),
  );
}

/** Returns a warning for each service that the user may see and whose last rebalancing failed recently. */
export function rebalanceWarnings(
  view: View,
  permissions: Permissions | undefined,
  now: Instant,
): ClusterStatus['Warnings'] {
  return rebalancedServices(view, permissions).flatMap((service) => {
    const { Rebalance } = service.Internal;
    if (Rebalance?.State !== 'failed' || now > Rebalance.ChangedAt + FAILURE_REPORTED_MS) return [];
    const Stack = stackOf(service);
    const Message = `the rebalancing of ${nameOf('service', service)} failed, because ${Rebalance.Reason}`;
    return [{ Message, ...(Stack && { Stack }) }];
  });
}
