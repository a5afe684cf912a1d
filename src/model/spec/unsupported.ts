import type { ServiceSpec } from './service-spec.ts';

/** A service spec feature that Ruche does not implement. It is rejected by name (501), never ignored. */
interface Feature {
  /** The path of the field in the API. */
  readonly path: string;
  /** The corresponding `docker service` option. */
  readonly option: string;
  /** A description of the feature for the error message. */
  readonly reason: string;
  readonly isUsed: (spec: ServiceSpec) => boolean;
}

const container = (spec: ServiceSpec) => spec.TaskTemplate?.ContainerSpec ?? {};
const hasMount = (spec: ServiceSpec, type: string) => (container(spec).Mounts ?? []).some(({ Type }) => Type === type);

export const unsupportedFeatures: readonly Feature[] = [
  {
    path: 'TaskTemplate.PluginSpec',
    option: 'plugin services',
    reason: 'the plugin runtime',
    isUsed: ({ TaskTemplate }) => TaskTemplate?.PluginSpec !== undefined,
  },
  {
    path: 'TaskTemplate.ContainerSpec.Privileges.CredentialSpec',
    option: '--credential-spec',
    reason: 'credential specs, which only exist on Windows',
    isUsed: (spec) => container(spec).Privileges?.CredentialSpec !== undefined,
  },
  {
    path: 'TaskTemplate.ContainerSpec.Mounts.Type',
    option: '--mount type=cluster',
    reason: 'cluster volume mounts',
    isUsed: (spec) => hasMount(spec, 'cluster'),
  },
  {
    path: 'TaskTemplate.ContainerSpec.Mounts.Type',
    option: '--mount type=npipe',
    reason: 'named pipe mounts, which only exist on Windows',
    isUsed: (spec) => hasMount(spec, 'npipe'),
  },
];

/** Returns the CLI option and API path of the first unsupported feature in a canonical spec, if there is one. */
export function findUnsupportedField(spec: ServiceSpec): string | undefined {
  const missing = unsupportedFeatures.find((feature) => feature.isUsed(spec));
  return missing === undefined ? undefined : `${missing.option} (${missing.path}: ${missing.reason})`;
}
