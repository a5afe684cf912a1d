import type { Autoscaling } from '../../../contract/index.ts';
import { autoscalePolicy, desiredReplicas, nameOf, type Service, timestamp } from '../../../model/index.ts';
import { describeObstacle } from '../../../status/index.ts';
import { apiError } from '../../errors.ts';
import { json } from '../../http/response.ts';
import { findObject } from '../../lookup/objects.ts';
import { consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';

export function autoscaleHandlers({ swarm }: ApiPorts) {
  return {
    'GET /services/{id}/autoscale': async (exchange) => {
      const service = findObject(await consistentView(swarm, exchange.signal), 'service', exchange.param('id'));
      return json(describeAutoscaling(service));
    },
  } satisfies Handlers;
}

function describeAutoscaling(service: Service): Autoscaling {
  const policy = autoscalePolicy(service.Spec);
  if (policy === undefined) throw apiError('autoscale-absent', { service: nameOf('service', service) });
  const Obstacle = describeObstacle(service);
  return {
    Min: policy.min,
    Max: policy.max,
    Replicas: desiredReplicas(service.Spec),
    Targets: policy.metrics.map(({ resource, targetPercent }) => ({ Resource: resource, Percent: targetPercent })),
    ...(Obstacle && { Obstacle }),
    Decisions: (service.Internal.Autoscale?.Decisions ?? []).map((each) => ({ ...each, At: timestamp(each.At) })),
  };
}
