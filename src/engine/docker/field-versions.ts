import { engineError } from '../errors.ts';
import { formatApiVersion } from './api-version.ts';

/**
 * A request field that engines below `minApiMinor` would silently ignore. In `path`, `[]` matches every list item and
 * `{}` every map value.
 */
export interface FieldRule {
  readonly path: string;
  /** The minor number of the first API version that supports the field. */
  readonly minApiMinor: number;
  /** Restricts the rule to these values. By default, it applies to all but Go's zero value, which means unset. */
  readonly values?: readonly unknown[];
}

/** The versioned fields of `POST /containers/create`, from the Engine API's version history. */
export const containerCreateFields: readonly FieldRule[] = [
  { path: 'HostConfig.CgroupnsMode', minApiMinor: 41 },
  { path: 'HostConfig.Annotations', minApiMinor: 43 },
  { path: 'HostConfig.DeviceRequests[].Driver', minApiMinor: 44, values: ['cdi'] },
  { path: 'HostConfig.Mounts[].Type', minApiMinor: 42, values: ['cluster'] },
  { path: 'HostConfig.Mounts[].Type', minApiMinor: 48, values: ['image'] },
  { path: 'HostConfig.Mounts[].BindOptions.CreateMountpoint', minApiMinor: 42 },
  { path: 'HostConfig.Mounts[].BindOptions.ReadOnlyNonRecursive', minApiMinor: 44 },
  { path: 'HostConfig.Mounts[].BindOptions.ReadOnlyForceRecursive', minApiMinor: 44 },
  { path: 'HostConfig.Mounts[].VolumeOptions.Subpath', minApiMinor: 45 },
  { path: 'HostConfig.Mounts[].TmpfsOptions.Options', minApiMinor: 46 },
  { path: 'HostConfig.Mounts[].ImageOptions.Subpath', minApiMinor: 48 },
  { path: 'Healthcheck.StartInterval', minApiMinor: 44 },
  { path: 'NetworkingConfig.EndpointsConfig{}.DriverOpts.com.docker.network.endpoint.sysctls', minApiMinor: 46 },
  { path: 'NetworkingConfig.EndpointsConfig{}.GwPriority', minApiMinor: 48 },
];

/** Throws an error that names the field if the body sets one that this engine version would ignore. */
export function rejectUnsupportedFields(body: unknown, rules: readonly FieldRule[], engineMinor: number): void {
  for (const rule of rules) {
    if (rule.minApiMinor <= engineMinor) continue;
    for (const value of valuesAt(body, splitPath(rule.path))) {
      const applies = rule.values === undefined ? !isZero(value) : rule.values.includes(value);
      if (!applies) continue;
      const field = rule.values === undefined ? rule.path : `${rule.path} ${JSON.stringify(value)}`;
      throw engineError('engine-field-too-old', {
        field,
        required: formatApiVersion(rule.minApiMinor),
        supported: formatApiVersion(engineMinor),
      });
    }
  }
}

/** Returns a property of a JSON object. The match is case-insensitive, as in Go's JSON decoder. */
export function getField(value: unknown, name: string): unknown {
  const key = findKey(value, name);
  // `findKey` returns a key only for objects.
  return key === undefined ? undefined : (value as Readonly<Record<string, unknown>>)[key];
}

/** Returns the key that matches `name` case-insensitively, as the client spelled it. */
export function findKey(value: unknown, name: string): string | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  if (Object.hasOwn(value, name)) return name;
  const lower = name.toLowerCase();
  return Object.keys(value).find((key) => key.toLowerCase() === lower);
}

/** Reports whether a value is a Go zero value, or an empty list or map. */
export function isZero(value: unknown): boolean {
  if (value === undefined || value === null || value === false || value === 0 || value === '') return true;
  if (Array.isArray(value)) return value.length === 0;
  return typeof value === 'object' && Object.keys(value).length === 0;
}

/** This option name contains dots, so it cannot be split. It is always the last step of a path. */
const dottedOption = 'com.docker.network.endpoint.sysctls';

function splitPath(path: string): readonly string[] {
  const index = path.indexOf(dottedOption);
  const plain = index < 0 ? path : path.slice(0, index - 1);
  const parts = plain.split('.').flatMap((part) => part.split(/(?=\[\]|\{\})/));
  return index < 0 ? parts : [...parts, dottedOption];
}

function* valuesAt(value: unknown, path: readonly string[]): Generator<unknown> {
  const [step, ...rest] = path;
  if (step === undefined) {
    yield value;
  } else if (step === '[]' || step === '{}') {
    if (typeof value !== 'object' || value === null) return;
    for (const item of Object.values(value)) yield* valuesAt(item, rest);
  } else {
    if (typeof value !== 'object' || value === null) return;
    const lower = step.toLowerCase();
    // Check every spelling, because Go's decoder is case-insensitive and merges duplicate keys.
    for (const [key, child] of Object.entries(value)) {
      if (key.toLowerCase() === lower) yield* valuesAt(child, rest);
    }
  }
}
