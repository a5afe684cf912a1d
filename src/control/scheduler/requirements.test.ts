import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { ServiceId, TaskSpec, TaskTemplate } from '../../model/index.ts';
import { AsksOfTemplates } from './requirements.ts';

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

test('a template is given what it would ask by itself, whatever others asked before', () => {
  fc.assert(
    fc.property(fc.array(template, { minLength: 2, maxLength: 30 }), (templates) => {
      const shared = new AsksOfTemplates();
      for (const one of templates) expect(shared.of(one)).toEqual(new AsksOfTemplates().of(one));
    }),
  );
});

test('templates that differ only in what they run share what they ask', () => {
  const [first, second] = ['a', 'b'].map(
    (Image): TaskTemplate => ({
      ServiceID: Image as ServiceId,
      SpecVersion: 1,
      ServiceName: Image,
      Spec: { ContainerSpec: { Image }, Placement: { Constraints: ['node.role==worker'] } },
      Internal: { Revision: 1 },
    }),
  );
  const asks = new AsksOfTemplates();
  expect(first && asks.of(first)).toBe(second && asks.of(second));
});
