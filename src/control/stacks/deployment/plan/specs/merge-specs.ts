/** A three-way merge of service specs, which applies a change of the Compose files to a service that was changed manually. */
import { equalCanonical, type ServiceSpec } from '../../../../../model/index.ts';

type Fields = Readonly<Record<string, unknown>>;

/** Identifies the items of the lists that are merged item by item. Any other list, such as a command, is one value. */
const ITEM_KEYS: Readonly<Record<string, (item: never) => string | undefined>> = {
  Env: (entry: string) => entry.split('=', 1)[0],
  Hosts: (entry: string) => entry,
  Constraints: (entry: string) => entry,
  Mounts: ({ Target }: { Target?: string }) => Target,
  Networks: ({ Target }: { Target?: string }) => Target,
  Secrets: ({ File }: { File?: { Name?: string } }) => File?.Name,
  Configs: ({ File }: { File?: { Name?: string } }) => File?.Name,
  Ports: ({ TargetPort, Protocol }: { TargetPort?: number; Protocol?: string }) => `${TargetPort}/${Protocol || 'tcp'}`,
};

/**
 * Returns `desired` with the manual changes of `live`. If both have changed a field, `desired` wins.
 *
 * @param deployed What the files gave for the running revision, and then for each later one that failed and was not rolled
 *   back. A value that one of them has is no manual change.
 */
export function mergeSpecs(deployed: readonly ServiceSpec[], desired: ServiceSpec, live: ServiceSpec): ServiceSpec {
  return merge('', deployed, desired, live) as ServiceSpec; // Each field comes from the same place in a spec.
}

function merge(field: string, deployed: readonly unknown[], desired: unknown, live: unknown): unknown {
  if (deployed.some((value) => equalCanonical(value, live))) return desired;
  if (deployed.every((value) => equalCanonical(value, desired))) return live;

  const example = desired ?? live;
  const keyOf = Object.hasOwn(ITEM_KEYS, field) ? ITEM_KEYS[field] : undefined;
  if (Array.isArray(example) && keyOf !== undefined) {
    const group = (list: unknown) => Map.groupBy((list ?? []) as never[], keyOf);
    return [...mergeEntries(deployed.map(group), group(desired), group(live), false).values()].flat();
  }
  if (typeof example !== 'object' || Array.isArray(example))
    return equalCanonical(deployed[0], desired) ? live : desired;

  const entriesOf = (value: unknown) => new Map(Object.entries((value ?? {}) as Fields));
  const merged = mergeEntries(deployed.map(entriesOf), entriesOf(desired), entriesOf(live), true);
  return merged.size === 0 && desired === undefined ? undefined : Object.fromEntries(merged);
}

type Entries = ReadonlyMap<string | undefined, unknown>;

function mergeEntries(deployed: readonly Entries[], desired: Entries, live: Entries, areFields: boolean): Entries {
  const keys = new Set([...desired.keys(), ...live.keys()]);
  const merged = Array.from(keys, (key) => {
    const earlier = deployed.map((entries) => entries.get(key));
    return [key, merge(areFields ? String(key) : '', earlier, desired.get(key), live.get(key))] as const;
  });
  return new Map(merged.filter(([, value]) => value !== undefined));
}
