// The feed has no specs. The pages that show which services use an object read them from the Docker API.
import { useApi } from './api.ts';
import { useCluster } from './cluster.ts';
import { compare, sum } from './format.ts';
import type { Service } from './types.ts';

export const STACK_LABEL = 'com.docker.stack.namespace';

/** Returns a value that changes when one of the objects is added, changed or removed. */
export const versionOf = (objects: readonly { Version: number }[]) =>
  `${objects.length}/${sum(objects, ({ Version }) => Version)}`;

/** Reads all services with their specs, sorted by name. */
export function useSpecs() {
  const { data, error } = useApi<Service[]>('/services', {
    everyMs: 30_000,
    version: versionOf(useCluster().services),
  });
  return { data: data?.toSorted((a, b) => compare(a.Spec.Name ?? '', b.Spec.Name ?? '')), error };
}
