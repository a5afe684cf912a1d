import { stackOf } from '../control/index.ts';
import { desiredReplicas, nameOf, type Permissions, type Service } from '../model/index.ts';
import type { View } from '../store/index.ts';

export function describeObstacle(service: Service): string | undefined {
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
