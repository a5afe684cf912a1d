import type { Instant } from '../../../base/index.ts';
import { RUN_LEASE_MS, type ServiceId } from '../../../model/index.ts';
import type { Changed, View } from '../../../store/index.ts';
import { withPrecondition } from '../../replicas/tasks/index.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, settled, Worklist } from '../../runtime/worklist.ts';
import { unchanged } from '../../runtime/writes.ts';
import { serviceRemoval } from '../../services/writes/index.ts';

/** Creates the loop that removes the temporary jobs of `ruche run` once their clients stop renewing them. */
export function runExpiryLoop(): Loop {
  const runs = new Worklist<ServiceId>('run-expiry');
  /** No client can renew a run while there is no leader, so a new leader gives each run a full lease. */
  let graceEndsAt: Instant | undefined;

  const decide = (view: View, id: ServiceId, { now }: LoopContext): Decision => {
    const service = view.get('service', id);
    if (service?.Internal.Run === undefined) return settled;
    graceEndsAt ??= now + RUN_LEASE_MS;
    const expiresAt = Math.max(service.Internal.Run.ExpiresAt, graceEndsAt);
    if (now < expiresAt) return { transactions: [], recheckAt: expiresAt };
    return { transactions: [withPrecondition(serviceRemoval(view, service, now), unchanged('service', service))] };
  };

  const loop = keyedLoop({
    name: 'run-expiry',
    keys: runs,
    start(view) {
      graceEndsAt = undefined;
      return eachInSteps(view.find('service', 'has', 'run'), ({ ID }) => runs.mark(ID));
    },
    mark(changed) {
      if (storesRun(changed)) runs.mark(changed.id as ServiceId);
    },
    decide,
  });
  return { ...loop, dependsOn: storesRun };
}

function storesRun(changed: Changed): boolean {
  return changed.table === 'service' && changed.after?.Internal.Run !== undefined;
}
