import { expect, test } from 'vitest';
import { asConfigured } from './node-description.ts';

const described = { Hostname: 'machine', Resources: { NanoCPUs: 4_000_000_000, MemoryBytes: 8_000n } };

test('without settings the node is as its engine sees it', () => {
  expect(
    asConfigured({ hostname: '', offerCpus: 0, offerMemoryBytes: 0, nodeGenericResources: [] }, described),
  ).toEqual({
    Resources: { NanoCPUs: 4_000_000_000, MemoryBytes: 8_000 },
  });
});

test('a node has the name that it is given, and offers no more than it has', () => {
  expect(
    asConfigured({ hostname: 'node2', offerCpus: 0.5, offerMemoryBytes: 3_000, nodeGenericResources: [] }, described),
  ).toEqual({
    Hostname: 'node2',
    Resources: { NanoCPUs: 500_000_000, MemoryBytes: 3_000 },
  });
  expect(
    asConfigured({ hostname: '', offerCpus: 16, offerMemoryBytes: 9_000, nodeGenericResources: [] }, described),
  ).toMatchObject({
    Resources: { NanoCPUs: 4_000_000_000, MemoryBytes: 8_000 },
  });
});

test('the generic resources that are set stand for those of the engine', () => {
  const settings = { hostname: '', offerCpus: 0, offerMemoryBytes: 0, nodeGenericResources: ['gpu=a', 'ssd=2'] };
  const GenericResources = [{ NamedResourceSpec: { Kind: 'gpu', Value: 'other' } }];
  const engine = { ...described, Resources: { ...described.Resources, GenericResources } };
  expect(asConfigured(settings, engine).Resources?.GenericResources).toEqual([
    { NamedResourceSpec: { Kind: 'gpu', Value: 'a' } },
    { DiscreteResourceSpec: { Kind: 'ssd', Value: 2 } },
  ]);
  expect(asConfigured({ ...settings, nodeGenericResources: [] }, engine).Resources).toMatchObject({ GenericResources });
});
