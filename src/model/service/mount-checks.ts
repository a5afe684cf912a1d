import { findLabel } from '../labels/lookup.ts';
import { cleanPath } from '../secret/payload-files.ts';
import type { Mount } from '../spec/container-spec.ts';

/** The options of the local volume driver, each with the other options that it requires. */
const localVolumeOptions: ReadonlyMap<string, readonly string[]> = new Map([
  ['type', ['device']],
  ['device', ['type']],
  ['o', ['device', 'type']],
  ['size', []],
]);

/** The names that the local volume driver accepts. */
const LOCAL_VOLUME_NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]+$/;

/** Returns the reason why no node could create these mounts, or `undefined`. Templates are left for the node to check. */
export function mountsProblem(mounts: readonly Mount[]): string | undefined {
  const targets = new Set<string>();
  for (const mount of mounts) {
    const { Target: target = '', Type: type } = mount;
    if (target === '') return 'a mount needs a Target';
    // These types are rejected later as not implemented.
    if (type === 'npipe' || type === 'cluster') continue;
    if (!isTemplate(target)) {
      const path = cleanPath(target);
      if (!target.startsWith('/')) return `mount target ${target} must be an absolute path`;
      if (path === '/') return "a mount can't have the target /";
      if (targets.has(path)) return `duplicate mount point: ${path}`;
      targets.add(path);
    }
    const problem = foreignOptionsProblem(mount) ?? typeProblem(mount);
    if (problem !== undefined) return `${type} mount at ${target}: ${problem}`;
  }
  return undefined;
}

function isTemplate(text: string): boolean {
  return text.includes('{{');
}

/** Finds options that belong to another mount type. Docker fails on empty bind and volume options too. */
function foreignOptionsProblem(mount: Mount): string | undefined {
  const isSet = {
    BindOptions: mount.Type !== 'bind' && mount.BindOptions !== undefined,
    VolumeOptions: mount.Type !== 'volume' && mount.VolumeOptions !== undefined,
    TmpfsOptions: mount.Type !== 'tmpfs' && Object.keys(mount.TmpfsOptions ?? {}).length > 0,
    ImageOptions: Object.keys(mount.ImageOptions ?? {}).length > 0,
    ClusterOptions: mount.ClusterOptions !== undefined,
  };
  const [name] = Object.entries(isSet).find(([, value]) => value) ?? [];
  return name === undefined ? undefined : `${name} do not apply to this mount type; remove them or change the type`;
}

function typeProblem(mount: Mount): string | undefined {
  if (mount.Type === 'bind') return bindProblem(mount);
  if (mount.Type === 'volume') return volumeProblem(mount);
  if (mount.Source !== undefined) return 'the source must be empty';
  return (mount.TmpfsOptions?.SizeBytes ?? 0) < 0 ? 'the size cannot be negative' : undefined;
}

function bindProblem({ Source: source = '', ReadOnly, BindOptions = {} }: Mount): string | undefined {
  if (!source.startsWith('/') && !isTemplate(source))
    return `the source ${JSON.stringify(source)} must be an absolute path`;
  const { ReadOnlyNonRecursive, ReadOnlyForceRecursive } = BindOptions;
  if (ReadOnlyNonRecursive && ReadOnlyForceRecursive)
    return 'ReadOnlyNonRecursive and ReadOnlyForceRecursive cannot both be set';
  if ((ReadOnlyNonRecursive || ReadOnlyForceRecursive) && !ReadOnly)
    return 'ReadOnlyNonRecursive and ReadOnlyForceRecursive require ReadOnly';
  return undefined;
}

function volumeProblem({ Source: source = '', VolumeOptions = {} }: Mount): string | undefined {
  const { DriverConfig: { Name: driver = 'local', Options = {} } = {}, Subpath: subpath } = VolumeOptions;
  const misplaced = Object.keys(VolumeOptions.Labels ?? {}).find((label) => findLabel(label) !== undefined);
  if (misplaced !== undefined) return `the label ${misplaced} has no effect on a volume; set it on the service`;
  if (source.startsWith('/')) return `the source ${source} is a path, not a volume name; use type=bind`;
  if (subpath !== undefined && source === '') return 'a subpath requires a named volume';
  if (subpath?.startsWith('/') || subpath?.split('/').includes('..'))
    return `the subpath ${subpath} must be a relative path inside the volume`;
  if (driver !== 'local') return undefined;
  for (const name of Object.keys(Options)) {
    const required = localVolumeOptions.get(name);
    if (required === undefined) return `the local driver has no option ${name}; use type, device, o or size`;
    const missing = required.find((other) => !(other in Options));
    if (missing !== undefined) return `the driver option ${name} requires the option ${missing}`;
  }
  if (source !== '' && !isTemplate(source) && !LOCAL_VOLUME_NAME.test(source))
    return `${JSON.stringify(source)} is not a valid name for a local volume; use two or more characters that match [a-zA-Z0-9][a-zA-Z0-9_.-]+, or set the volume's driver`;
  return undefined;
}
