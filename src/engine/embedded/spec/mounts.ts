import { posix } from 'node:path';
import { isOlderVersion } from '../../../base/index.ts';
import type { Mount } from '../../../model/index.ts';
import type { ContainerCreate } from '../../interface/container.ts';
import { embeddedError } from '../errors.ts';
import { checkDriverOptions } from '../volumes/driver-options.ts';
import { checkVolumeName } from '../volumes/volume-record.ts';

/** A requested mount, normalized from any of the API's mount syntaxes. */
export type MountRequest =
  | {
      readonly kind: 'bind';
      readonly source: string;
      readonly target: string;
      readonly readOnly: boolean;
      readonly propagation: string;
      readonly recursive: boolean;
      readonly createSource: boolean;
      /** If true, only the mount itself is read-only, not its submounts. */
      readonly shallowReadOnly: boolean;
    }
  | {
      readonly kind: 'volume';
      /** Absent for an anonymous volume, which is removed with the container. */
      readonly name?: string;
      readonly target: string;
      readonly readOnly: boolean;
      readonly copy: boolean;
      readonly labels: Readonly<Record<string, string>>;
      readonly driver?: string;
      /** Options for the driver, used if the volume has to be created. */
      readonly options: Readonly<Record<string, string>>;
    }
  | { readonly kind: 'tmpfs'; readonly target: string; readonly options: readonly string[] };

const propagations = ['', 'private', 'rprivate', 'slave', 'rslave', 'shared', 'rshared'];
/** Allowlist of tmpfs options. It prevents users from passing arbitrary mount options. */
const tmpfsOption =
  /^(ro|rw|exec|noexec|suid|nosuid|dev|nodev|sync|async|atime|noatime|diratime|nodiratime|relatime|norelatime|strictatime|nostrictatime|size=\d+[kKmMgG%]?|mode=[0-7]{1,5}|uid=\d+|gid=\d+|nr_inodes=\d+[kKmMgG]?|nr_blocks=\d+[kKmMgG]?)$/;
const TMPFS_DEFAULTS = ['noexec', 'nosuid', 'nodev'];

function rejectMount(type: string, reason: string): never {
  throw embeddedError('container-mount-invalid', { type, reason });
}

function cleanTarget(type: string, target: string): string {
  if (!target.startsWith('/')) rejectMount(type, `invalid mount path: '${target}' mount path must be absolute`);
  const path = posix.resolve(target);
  if (path === '/') rejectMount(type, "invalid specification: destination can't be '/'");
  return path;
}

function checkPropagation(type: string, propagation: string): string {
  if (!propagations.includes(propagation)) rejectMount(type, `invalid propagation mode: ${propagation}`);
  return propagation === '' ? 'rprivate' : propagation;
}

function tmpfsOptions(requested: readonly string[]): string[] {
  for (const option of requested) if (!tmpfsOption.test(option)) rejectMount('tmpfs', `invalid option ${option}`);
  const opposite = (option: string): string => option.slice(2);
  return [...TMPFS_DEFAULTS.filter((option) => !requested.includes(opposite(option))), ...requested];
}

function fromMount(mount: Mount): MountRequest {
  const { Type: type = 'volume', Target = '' } = mount;
  const target = cleanTarget(type, Target);
  switch (type) {
    case 'bind':
      return fromBindMount(mount, target);
    case 'volume':
      return fromVolumeMount(mount, target);
    case 'tmpfs':
      return fromTmpfsMount(mount, target);
    default:
      throw embeddedError('container-field-unsupported', { field: `--mount type=${type}` });
  }
}

function fromBindMount(mount: Mount, target: string): MountRequest {
  const { Source: source = '', ReadOnly: readOnly = false } = mount;
  const options = mount.BindOptions ?? {};
  if (!source.startsWith('/')) rejectMount('bind', `invalid mount path: '${source}' mount path must be absolute`);
  if (options.ReadOnlyForceRecursive && !readOnly) rejectMount('bind', 'ReadOnlyForceRecursive requires ReadOnly');
  return {
    kind: 'bind',
    source,
    target,
    readOnly,
    propagation: checkPropagation('bind', options.Propagation ?? ''),
    recursive: options.NonRecursive !== true,
    createSource: options.CreateMountpoint === true,
    shallowReadOnly: options.ReadOnlyNonRecursive === true,
  };
}

function fromVolumeMount(mount: Mount, target: string): MountRequest {
  const { Source: source = '', ReadOnly: readOnly = false } = mount;
  const options = mount.VolumeOptions ?? {};
  const driver = options.DriverConfig?.Name ?? '';
  if (source !== '') checkVolumeName(source);
  const driverOptions = options.DriverConfig?.Options ?? {};
  if (driver === '' || driver === 'local') checkDriverOptions(source, driverOptions);
  if ((options.Subpath ?? '') !== '')
    throw embeddedError('container-field-unsupported', { field: '--mount volume-subpath' });
  return {
    kind: 'volume',
    ...(source === '' ? {} : { name: source }),
    target,
    readOnly,
    copy: options.NoCopy !== true,
    labels: options.Labels ?? {},
    ...(driver !== '' && { driver }),
    options: driverOptions,
  };
}

function fromTmpfsMount(mount: Mount, target: string): MountRequest {
  const { SizeBytes, Mode, Options = [] } = mount.TmpfsOptions ?? {};
  return {
    kind: 'tmpfs',
    target,
    options: tmpfsOptions([
      ...(mount.ReadOnly ? ['ro'] : []),
      ...(SizeBytes === undefined || Number(SizeBytes) === 0 ? [] : [`size=${SizeBytes}`]),
      ...(Mode === undefined || Mode === 0 ? [] : [`mode=${Mode.toString(8)}`]),
      ...Options.map((pair) => pair.join('=')),
    ]),
  };
}

/** Parses `source:target[:options]`. A source is a volume name or a host path, which is created if it is missing. */
function fromBind(bind: string): MountRequest {
  const [first = '', second, third = '', ...rest] = bind.split(':');
  if (rest.length > 0 || first === '') throw embeddedError('container-bind-invalid', { bind });
  const target = cleanTarget('bind', second ?? first);
  let readOnly = false;
  let copy = true;
  let propagation = '';
  for (const option of third === '' ? [] : third.split(',')) {
    if (option === 'ro') readOnly = true;
    else if (option === 'rw' || option === 'z' || option === 'Z') continue;
    else if (option === 'nocopy') copy = false;
    else if (propagations.includes(option)) propagation = option;
    else throw embeddedError('container-bind-invalid', { bind });
  }
  if (second === undefined) return { kind: 'volume', target, readOnly, copy, labels: {}, options: {} };
  if (!first.startsWith('/')) {
    checkVolumeName(first);
    return { kind: 'volume', name: first, target, readOnly, copy, labels: {}, options: {} };
  }
  return {
    kind: 'bind',
    source: first,
    target,
    readOnly,
    propagation: checkPropagation('bind', propagation),
    recursive: true,
    createSource: true,
    shallowReadOnly: false,
  };
}

/**
 * Returns all mounts of a container: the explicit ones, then those of `--volumes-from`, then an anonymous volume for each
 * remaining volume path that the container or its image declares. Rejects two explicit mounts with the same target.
 */
export function mountRequests(
  create: ContainerCreate,
  imageVolumes: readonly string[],
  inherited: readonly MountRequest[] = [],
): MountRequest[] {
  const host = create.HostConfig ?? {};
  // As in Docker, `--volume-driver` does not apply to `--mount`.
  const withDriver = (request: MountRequest): MountRequest =>
    request.kind === 'volume' && host.VolumeDriver ? { ...request, driver: host.VolumeDriver } : request;
  const requests: MountRequest[] = [
    ...(host.Binds ?? []).map(fromBind).map(withDriver),
    ...(host.Mounts ?? []).map(fromMount),
    ...Object.entries(host.Tmpfs ?? {}).map(
      ([target, options]): MountRequest => ({
        kind: 'tmpfs',
        target: cleanTarget('tmpfs', target),
        options: tmpfsOptions(options === '' ? [] : options.split(',')),
      }),
    ),
  ];
  const targets = new Set<string>();
  for (const { target } of requests) {
    if (targets.has(target)) throw embeddedError('container-mount-duplicate', { target });
    targets.add(target);
  }
  // If several containers provide a target, the last one wins.
  for (const request of inherited.toReversed()) {
    if (!targets.has(request.target)) requests.push(request);
    targets.add(request.target);
  }
  // As in Docker, an image can declare a relative path, such as `VOLUME data`. It starts at the root.
  const imageTargets = imageVolumes.map((path) => posix.resolve('/', path));
  for (const declared of [...Object.keys(create.Volumes ?? {}), ...imageTargets]) {
    const target = cleanTarget('volume', declared);
    if (!targets.has(target))
      requests.push(withDriver({ kind: 'volume', target, readOnly: false, copy: true, labels: {}, options: {} }));
    targets.add(target);
  }
  return requests;
}

/** Reports whether a kernel supports recursive read-only mounts. They need mount_setattr, added in Linux 5.12. */
export function hasRecursiveReadOnly(kernel: string): boolean {
  return !isOlderVersion(kernel, '5.12');
}

/** Rejects ReadOnlyForceRecursive on older kernels. As in Docker, other read-only mounts become non-recursive. */
export function validateRecursiveReadOnly(create: ContainerCreate, kernel: string): void {
  const mounts = create.HostConfig?.Mounts ?? [];
  if (hasRecursiveReadOnly(kernel) || !mounts.some((mount) => mount.BindOptions?.ReadOnlyForceRecursive)) return;
  rejectMount('bind', 'ReadOnlyForceRecursive requires Linux 5.12 or later');
}
