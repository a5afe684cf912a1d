import { type Autoscaling, autoscaleSchema } from '../../../contract/index.ts';
import { stackOf } from '../../../control/index.ts';
import {
  autoscalePolicy,
  desiredReplicas,
  nameOf,
  type Permissions,
  type Service,
  timestamp,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { findObject } from '../../docker/swarm/lookup.ts';
import { consistentView } from '../../docker/swarm/manager-access.ts';
import { apiError } from '../../errors.ts';
import { json } from '../../http/response.ts';
import { route } from '../../http/route.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Operation } from '../openapi.ts';

export function autoscaleOperation({ swarm }: ApiPorts): Operation {
  return {
    id: 'getAutoscaling',
    summary: 'Get the bounds and the recent decisions of an autoscaled service',
    response: autoscaleSchema,
    route: route('GET /ruche/v1/services/{id}/autoscale', 'service', 'read', async (exchange) => {
      const service = findObject(await consistentView(swarm, exchange.signal), 'service', exchange.param('id'));
      return json(describeAutoscaling(service));
    }),
  };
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

function describeObstacle(service: Service): string | undefined {
  const name = nameOf('service', service);
  switch (service.Internal.Autoscale?.Obstacle) {
    case 'max':
      return `${name} needs more than its maximum of ${desiredReplicas(service.Spec)} replicas: raise the label ruche.autoscale.max`;
    case 'no-samples':
      return `${name} is not being autoscaled, because its nodes report no usage for its tasks: check that the managers can reach them`;
    default:
      return undefined;
  }
}

/** Returns a warning for each visible service that the autoscaler cannot give the replicas that it needs. */
export function autoscaleWarnings(view: View, permissions: Permissions | undefined) {
  return [...view.find('service', 'has', 'autoscale')].flatMap((service) => {
    const [Message, Stack] = [describeObstacle(service), stackOf(service)];
    return Message === undefined || permissions?.views(Stack) === false ? [] : { Message, ...(Stack && { Stack }) };
  });
}
