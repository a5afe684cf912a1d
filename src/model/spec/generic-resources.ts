import type { GenericResource } from './service-spec.ts';

const INTEGER_PATTERN = /^\d{1,15}$/;

/** A CDI device is a named resource whose kind starts with this, such as `cdi/nvidia.com/gpu`. */
export const CDI_RESOURCE_PREFIX = 'cdi/';

/** Returns the qualified names of the CDI devices among these resources, such as `nvidia.com/gpu=0`. */
export function cdiDeviceNames(resources: readonly GenericResource[]): readonly string[] {
  return resources.flatMap(({ NamedResourceSpec: { Kind = '', Value = '' } = {} }) =>
    Kind.startsWith(CDI_RESOURCE_PREFIX) ? [`${Kind.slice(CDI_RESOURCE_PREFIX.length)}=${Value}`] : [],
  );
}

/**
 * Parses Docker's `node-generic-resources` syntax: `gpu=UUID1` and `gpu=UUID2` for named resources, and `ssd=4` for a
 * count. Returns `undefined` if an entry is malformed, if a kind is both named and counted, or if it has two counts.
 */
export function parseGenericResources(texts: readonly string[]): readonly GenericResource[] | undefined {
  const named = new Map<string, Set<string>>();
  const discrete = new Map<string, number>();
  for (const text of texts) {
    const separator = text.indexOf('=');
    const [kind, value] = [text.slice(0, Math.max(0, separator)).trim(), text.slice(separator + 1).trim()];
    if (kind === '' || value === '' || /\s|,/.test(kind + value)) return undefined;
    if (INTEGER_PATTERN.test(value)) {
      if (discrete.has(kind)) return undefined;
      discrete.set(kind, Number(value));
    } else named.set(kind, (named.get(kind) ?? new Set()).add(value));
  }
  for (const kind of discrete.keys()) if (named.has(kind)) return undefined;
  return [
    ...[...named].flatMap(([Kind, values]) => [...values].map((Value) => ({ NamedResourceSpec: { Kind, Value } }))),
    ...[...discrete].map(([Kind, Value]) => ({ DiscreteResourceSpec: { Kind, Value } })),
  ];
}

/** Returns Docker's environment variables for generic resources, such as `DOCKER_RESOURCE_GPU=UUID1,UUID2`. */
export function genericResourceEnv(resources: readonly GenericResource[]): readonly string[] {
  const values = new Map<string, string[]>();
  for (const { NamedResourceSpec: named, DiscreteResourceSpec: discrete } of resources) {
    if (named?.Kind?.startsWith(CDI_RESOURCE_PREFIX)) continue;
    const kind = (named?.Kind ?? discrete?.Kind ?? '').toUpperCase();
    values.set(kind, [...(values.get(kind) ?? []), String(named?.Value ?? discrete?.Value ?? '')]);
  }
  return [...values].map(([kind, kindValues]) => `DOCKER_RESOURCE_${kind}=${kindValues.join(',')}`);
}
