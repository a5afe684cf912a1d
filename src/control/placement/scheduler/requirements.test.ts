import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { ServiceId, TaskSpec, TaskTemplate } from '../../../model/index.ts';
import { RequirementsInterner } from './requirements.ts';

const oneOf = <T>(...values: readonly T[]) => fc.constantFrom(...values);

const spec: fc.Arbitrary<TaskSpec> = fc.record(
  {
    Placement: fc.record(
      {
        Constraints: oneOf([], ['node.labels.zone==a'], ['node.labels.zone!=a']),
        Preferences: oneOf([], [{ Spread: { SpreadDescriptor: 'node.labels.zone' } }]),
        MaxReplicas: fc.nat(1),
        Platforms: oneOf([], [{ OS: 'linux' }]),
      },
      { requiredKeys: [] },
    ),
    Resources: fc.record({ Reservations: fc.record({ NanoCPUs: oneOf(0, 1e9) }), Limits: oneOf({ Pids: 1 }, {}) }),
    LogDriver: oneOf({ Name: 'json-file' }, { Name: 'syslog' }),
    ContainerSpec: oneOf(
      { Image: 'a' },
      { Image: 'b', Mounts: [{ VolumeOptions: { DriverConfig: { Name: 'nfs' } } }] },
    ),
  },
  { requiredKeys: [] },
);

const template: fc.Arbitrary<TaskTemplate> = fc.record({
  ServiceID: fc.constant('service' as ServiceId),
  SpecVersion: fc.constant(1),
  ServiceName: fc.constant('web'),
  Spec: spec,
  EndpointSpec: oneOf({}, { Ports: [{ PublishMode: 'host', PublishedPort: 80 }] } as const),
  Internal: fc.constant({ Revision: 1 }),
});

test('returns the same requirements for a template regardless of what is cached', async () => {
  await fc.assert(
    fc.property(fc.array(template, { minLength: 2, maxLength: 30 }), (templates) => {
      const shared = new RequirementsInterner();
      for (const item of templates) expect(shared.get(item)).toEqual(new RequirementsInterner().get(item));
    }),
  );
});

test('templates that differ only in their image share one requirements object', () => {
  const [first, second] = ['a', 'b'].map(
    (Image): TaskTemplate => ({
      ServiceID: Image as ServiceId,
      SpecVersion: 1,
      ServiceName: Image,
      Spec: { ContainerSpec: { Image }, Placement: { Constraints: ['node.role==worker'] } },
      Internal: { Revision: 1 },
    }),
  );
  const interner = new RequirementsInterner();
  expect(first && interner.get(first)).toBe(second && interner.get(second));
});
