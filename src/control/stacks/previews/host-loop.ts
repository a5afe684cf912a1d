/** Removes the services of previews whose host names another stack has claimed. See docs/design/previews.md. */
import { hasHttpRoutes, type Service, type ServiceId } from '../../../model/index.ts';
import type { Changed, Transaction } from '../../../store/index.ts';
import { displacedPreviewServices } from '../../network/ingress/index.ts';
import type { Loop } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { settled, Worklist } from '../../runtime/worklist.ts';
import { serviceRemoval } from '../../services/writes/index.ts';

const hasRoutes = (service: Service | undefined) => hasHttpRoutes(service?.Spec.Labels);

const mayClaimHost = (changed: Changed) =>
  changed.table === 'service' && changed.before?.Spec.Labels !== changed.after?.Spec.Labels && hasRoutes(changed.after);

/**
 * The write that claims a host name does not remove the preview's service itself. It would then need a precondition on
 * that service, and a hostile preview could make it fail by changing all the time. Once the claim has committed, no
 * preview can take the name again.
 */
export function previewHostLoop(): Loop {
  const claimants = new Worklist<ServiceId>('preview-hosts');
  return {
    name: 'preview-hosts',
    start(view) {
      claimants.clear();
      return eachInSteps(view.list('service'), (service) => {
        if (hasRoutes(service)) claimants.mark(service.ID);
      });
    },
    dependsOn: mayClaimHost,
    mark({ changes }) {
      for (const changed of changes)
        if (changed.table === 'service' && changed.after && mayClaimHost(changed)) claimants.mark(changed.after.ID);
    },
    reconcile(view, context) {
      const out: Transaction[] = [];
      claimants.decide(context, out, (id) => {
        const [displaced] = displacedPreviewServices(view, view.get('service', id)?.Spec ?? {});
        if (displaced === undefined) return settled;
        // Remove only one service in each pass, because two removals can write the same network.
        return { transactions: out.length === 0 ? [serviceRemoval(view, displaced, context.now)] : [], more: true };
      });
      return out;
    },
    nextDeadline: () => claimants.nextDeadline(),
  };
}
