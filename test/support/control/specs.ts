import type { ServiceSpec, UpdateConfig } from '../../../src/model/index.ts';

/** Converts seconds to nanoseconds. */
export const seconds = (count: number) => count * 1e9;

/** Returns the spec of a replicated service with the image `web:1`. */
/** Gives the replicas of a deployed service their own copies of a volume. No node has that label, so it places nothing. */
export const SPREAD = { Preferences: [{ Spread: { SpreadDescriptor: 'node.labels.none' } }] };

export function web(replicas: number, overrides: Partial<ServiceSpec> = {}): ServiceSpec {
  return {
    Name: 'web',
    ...overrides,
    TaskTemplate: { ...image('web:1'), ...overrides.TaskTemplate },
    Mode: { Replicated: { Replicas: replicas } },
  };
}

export function globalWeb(overrides: Partial<ServiceSpec> = {}): ServiceSpec {
  return {
    Name: 'web',
    ...overrides,
    TaskTemplate: { ...image('web:1'), ...overrides.TaskTemplate },
    Mode: { Global: {} },
  };
}

/** Returns the spec of a replicated job with the image `web:1`. The test must make its tasks exit. */
export function job(completions: number, concurrent: number, overrides: Partial<ServiceSpec> = {}): ServiceSpec {
  const mode = { ReplicatedJob: { TotalCompletions: completions, MaxConcurrent: concurrent } };
  return { ...web(0, overrides), Mode: mode };
}

export function globalJob(overrides: Partial<ServiceSpec> = {}): ServiceSpec {
  return { ...web(0, overrides), Mode: { GlobalJob: {} } };
}

const image = (name: string) => ({ ContainerSpec: { Image: name } });

/** Returns a spec mutation that changes the image. */
export const toImage = (name: string) => (spec: ServiceSpec) => ({
  ...spec,
  TaskTemplate: { ...spec.TaskTemplate, ...image(name) },
});

/** Returns a spec mutation that changes the image and the update config. */
export const toImageWith = (name: string, config: UpdateConfig) => (spec: ServiceSpec) => ({
  ...toImage(name)(spec),
  UpdateConfig: config,
});

export const toReplicas = (replicas: number) => (spec: ServiceSpec) => ({
  ...spec,
  Mode: { Replicated: { Replicas: replicas } },
});
