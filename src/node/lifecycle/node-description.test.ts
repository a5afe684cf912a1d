import { expect, test } from 'vitest';
import { applyConfiguration, withLastResult } from './node-description.ts';

const described = { Hostname: 'machine', Resources: { NanoCPUs: 4_000_000_000, MemoryBytes: 8_000n } };

test("uses the engine's resources when nothing is configured", () => {
  expect(
    applyConfiguration({ hostname: '', offerCpus: 0, offerMemoryBytes: 0, nodeGenericResources: [] }, described),
  ).toEqual({
    Internal: { MachineMemoryBytes: 8_000 },
    Resources: { NanoCPUs: 4_000_000_000, MemoryBytes: 8_000 },
  });
});

test('uses the configured hostname, and caps the offered resources at what the host has', () => {
  expect(
    applyConfiguration(
      { hostname: 'node2', offerCpus: 0.5, offerMemoryBytes: 3_000, nodeGenericResources: [] },
      described,
    ),
  ).toEqual({
    Hostname: 'node2',
    Internal: { MachineMemoryBytes: 8_000 },
    Resources: { NanoCPUs: 500_000_000, MemoryBytes: 3_000 },
  });
  expect(
    applyConfiguration({ hostname: '', offerCpus: 16, offerMemoryBytes: 9_000, nodeGenericResources: [] }, described),
  ).toMatchObject({
    Resources: { NanoCPUs: 4_000_000_000, MemoryBytes: 8_000 },
  });
});

test("replaces the engine's generic resources with the configured ones", () => {
  const settings = { hostname: '', offerCpus: 0, offerMemoryBytes: 0, nodeGenericResources: ['gpu=a', 'ssd=2'] };
  const GenericResources = [{ NamedResourceSpec: { Kind: 'gpu', Value: 'other' } }];
  const engine = { ...described, Resources: { ...described.Resources, GenericResources } };
  expect(applyConfiguration(settings, engine).Resources?.GenericResources).toEqual([
    { NamedResourceSpec: { Kind: 'gpu', Value: 'a' } },
    { DiscreteResourceSpec: { Kind: 'ssd', Value: 2 } },
  ]);
  expect(applyConfiguration({ ...settings, nodeGenericResources: [] }, engine).Resources).toMatchObject({
    GenericResources,
  });
});

test('uses the last result while the host cannot be read', () => {
  const results = [undefined, { mtu: 1_500 }, undefined, { mtu: 1_400 }];
  const errors: unknown[] = [];
  const read = withLastResult(
    () => results.shift() ?? expect.unreachable('EMFILE'),
    (error) => errors.push(error),
  );
  expect(read).toThrow('EMFILE');
  expect([read(), read(), read()]).toEqual([{ mtu: 1_500 }, { mtu: 1_500 }, { mtu: 1_400 }]);
  expect(errors).toHaveLength(1);
});
