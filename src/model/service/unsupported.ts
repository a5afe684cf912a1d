import type { ServiceSpec } from './service-spec.ts';

/** A part of a service's spec that may not be built yet. What is not built is refused by name (501), never ignored. */
interface Feature {
  /** The field as clients write it. */
  readonly path: string;
  /** What users of `docker service` write for it. */
  readonly option: string;
  readonly built: boolean;
  /** What is missing. */
  readonly reason: string;
  readonly isUsed: (spec: ServiceSpec) => boolean;
}

const container = (spec: ServiceSpec) => spec.TaskTemplate?.ContainerSpec ?? {};
const hasMount = (spec: ServiceSpec, type: string) => (container(spec).Mounts ?? []).some(({ Type }) => Type === type);
const logDrivers = new Set(['', 'none', 'json-file', 'local']);

/** One line per feature; whoever builds it sets `built`. */
const features: readonly Feature[] = [
  {
    path: 'Mode.Global',
    option: '--mode global',
    built: true,
    reason: 'one task per node',
    isUsed: ({ Mode }) => Mode?.Global !== undefined,
  },
  {
    path: 'TaskTemplate.PluginSpec',
    option: 'a service of a plugin',
    built: false,
    reason: 'services of plugins',
    isUsed: ({ TaskTemplate }) => TaskTemplate?.PluginSpec !== undefined,
  },
  {
    path: 'TaskTemplate.ContainerSpec.Privileges.CredentialSpec',
    option: '--credential-spec',
    built: false,
    reason: 'credential specs, which exist on Windows only',
    isUsed: (spec) => container(spec).Privileges?.CredentialSpec !== undefined,
  },
  {
    path: 'TaskTemplate.ContainerSpec.Mounts.Type',
    option: '--mount type=cluster',
    built: false,
    reason: 'mounts of cluster volumes',
    isUsed: (spec) => hasMount(spec, 'cluster'),
  },
  {
    path: 'TaskTemplate.ContainerSpec.Mounts.Type',
    option: '--mount type=npipe',
    built: false,
    reason: 'mounts of named pipes, which exist on Windows only',
    isUsed: (spec) => hasMount(spec, 'npipe'),
  },
  {
    path: 'TaskTemplate.LogDriver',
    option: '--log-driver',
    built: false,
    reason: 'log drivers other than json-file, local and none',
    isUsed: ({ TaskTemplate }) => !logDrivers.has(TaskTemplate?.LogDriver?.Name ?? ''),
  },
];

/** The first part of a spec in canonical form whose effect is not built yet, as people and as clients call it; `undefined` when all are. */
export function unbuiltField(spec: ServiceSpec): string | undefined {
  const missing = features.find((feature) => !feature.built && feature.isUsed(spec));
  return missing === undefined ? undefined : `${missing.option} (${missing.path}: ${missing.reason})`;
}
