import { expect, test } from 'vitest';
import { type ServiceSpec, STACK_LABEL } from '../../model/index.ts';
import { describeReachablePorts } from './previews.ts';

function service(stack: string, key: string, EndpointSpec: NonNullable<ServiceSpec['EndpointSpec']> = {}) {
  return { Spec: { Name: `${stack}_${key}`, Labels: { [STACK_LABEL]: stack }, EndpointSpec } };
}

test('names the published ports of the stack, which its previews can reach', () => {
  const services = [
    service('shop', 'db', { Ports: [{ PublishedPort: 15_432, TargetPort: 5_432 }] }),
    service('shop', 'cache', { Ports: [{ TargetPort: 6_379, PublishMode: 'host' }] }),
    service('shop', 'web'),
    service('blog', 'web'),
  ];
  expect(describeReachablePorts('shop', services)).toContain(': shop_cache (a random port for 6379), shop_db (15432).');
  expect(describeReachablePorts('blog', services)).toBeUndefined();
});
