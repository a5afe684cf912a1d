import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { ServiceSpec } from '../../../../../model/index.ts';
import { mergeSpecs } from './merge-specs.ts';

const value = fc.option(fc.constantFrom('1', '2', '3'), { nil: undefined });
const settings = fc.record({ A: value, B: value, label: value, argument: value, mount: value, replicas: value });
type Settings = Record<'A' | 'B' | 'label' | 'argument' | 'mount' | 'replicas', string | undefined>;

function specOf({ A, B, label, argument, mount, replicas }: Settings): ServiceSpec {
  const Env = [A && `A=${A}`, B && `B=${B}`].filter((entry) => entry !== undefined);
  const ContainerSpec = {
    ...(Env.length > 0 && { Env }),
    ...(argument && { Args: ['sleep', argument] }),
    ...(mount && { Mounts: [{ Target: '/data', Source: mount }] }),
  };
  return {
    ...(label && { Labels: { label } }),
    ...(replicas && { Mode: { Replicated: { Replicas: Number(replicas) } } }),
    TaskTemplate: { ContainerSpec },
  };
}

function settingsOf({ Labels, Mode, TaskTemplate }: ServiceSpec): Settings {
  const { Env = [], Args, Mounts } = TaskTemplate?.ContainerSpec ?? {};
  const { A, B } = Object.fromEntries(Env.map((entry) => entry.split('=')));
  const replicas = Mode?.Replicated?.Replicas?.toString();
  return { A, B, label: Labels?.label, argument: Args?.[1], mount: Mounts?.[0]?.Source, replicas };
}

test('keeps exactly the values that no deployment has written, and that the files leave unchanged', async () => {
  const revisions = fc.array(settings, { minLength: 1, maxLength: 2 });
  const property = fc.asyncProperty(revisions, settings, settings, async (deployed, desired, live) => {
    const merged = settingsOf(mergeSpecs(deployed.map(specOf), specOf(desired), specOf(live)));
    for (const key of Object.keys(merged) as Array<keyof Settings>) {
      const isManual = deployed.every((revision) => revision[key] !== live[key]);
      expect(merged[key], key).toBe(isManual && deployed[0]?.[key] === desired[key] ? live[key] : desired[key]);
    }
  });
  await fc.assert(property, { seed: 173, numRuns: 500 });
});

test('a scaled service that becomes global has only one mode', () => {
  const replicated = (Replicas: number) => ({ Mode: { Replicated: { Replicas } } });
  expect(mergeSpecs([replicated(1)], { Mode: { Global: {} } }, replicated(3))).toEqual({ Mode: { Global: {} } });
});
