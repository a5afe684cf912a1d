import { hasRequiredData, localVolumeMounts, type Mount, type MountedFile, parseSize } from '../../model/index.ts';
import { quote } from '../diagnostics.ts';
import type { ComposeMount, ComposeService } from '../load/schema.ts';
import { textOf } from '../load/tree.ts';
import { requireTrustedTree } from '../load/trust.ts';
import { compact, cut, mapValues, own, unlessEmpty } from '../records.ts';
import type { Place } from './context.ts';
import type { PayloadUse } from './payloads.ts';
import {
  noteAbsoluteSource,
  pathInProject,
  projectSourceOf,
  rejectFormerProjectPath,
  warnAboutKeptHostPath,
} from './project-paths.ts';
import type { DirectoryMount, RelativeMounts } from './relative-mounts.ts';
import type { AbsoluteDataPath, StackDirectory } from './stack.ts';
import { templateField } from './templates.ts';

type BindOptions = NonNullable<Mount['BindOptions']>;
type VolumeOptions = NonNullable<Mount['VolumeOptions']>;
type TmpfsOptions = NonNullable<Mount['TmpfsOptions']>;

export interface PlacedMount {
  readonly mount: Mount;
  readonly place: Place;
  /** Is set if the mount is of a named volume. */
  readonly volumeKind?: 'external' | 'managed';
  /** Is set if the mount takes the place of a relative bind mount. */
  readonly directory?: StackDirectory;
}

/** The usual modes of a directory, as they read if their leading zero was forgotten. */
const DECIMAL_MODES = /^1?7[057][057]$/;

const unsupportedTypes = {
  image: 'services cannot mount images; copy the files into the image of the service',
  cluster: 'cluster volumes are not supported; use a volume with a driver, such as NFS',
  npipe: 'named pipes exist only on Windows; remove the mount',
};

/** Translates the keys `volumes` and `tmpfs`. Relative bind mounts become volumes or files. */
export function translateMounts(service: ComposeService, relativeMounts: RelativeMounts, servicePlace: Place) {
  const { volumes = [], tmpfs = [], secrets = [], configs = [] } = service;
  const mounts: PlacedMount[] = [];
  const files: PayloadUse[] = [];
  const singleFiles: MountedFile[] = [];
  const hasUser = !/^(0|root)(:|$)/.test(String(service.user ?? 0));
  const absolutePaths: AbsoluteDataPath[] = [];
  const targets = new Set([
    ...[...volumes, ...secrets, ...configs].flatMap(({ target }) => target ?? []),
    ...tmpfs.map((entry) => cut(entry, ':')[0]),
  ]);
  for (const [index, volume] of volumes.entries()) {
    const place = servicePlace.key('volumes', index);
    const { type } = volume;
    const source = projectSourceOf(volume, place);
    reportIneffectiveOptions(volume, place);
    if (type === 'volume') mounts.push(translateVolume(volume, place));
    else if (type === 'tmpfs') mounts.push({ place, mount: translateTmpfsVolume(volume, place) });
    else if (type !== 'bind') place.reject('unsupported', unsupportedTypes[type]);
    else if (source !== undefined) {
      requireTrustedTree(place.written, 'the files that this machine uploads');
      const parts = relativeMounts.translate({ ...volume, source }, targets, hasUser, place);
      absolutePaths.push(...absoluteDataPath(volume, parts[0], place));
      for (const { singleFile, ...part } of parts) {
        if (singleFile !== undefined) singleFiles.push(singleFile);
        if ('file' in part) files.push(part);
        else mounts.push({ ...part, place, ...(part.directory.kind === 'data' && { volumeKind: 'managed' }) });
      }
    } else {
      warnAboutHomeDirectory(volume, place);
      warnAboutKeptHostPath(volume, place);
      rejectFormerProjectPath(volume, place);
      mounts.push({ place, mount: translateBind(volume, service, place) });
    }
  }
  for (const [index, entry] of tmpfs.entries()) {
    const place = servicePlace.key('tmpfs', index);
    mounts.push({ place, mount: translateTmpfs(entry, place) });
  }
  return { mounts, files, singleFiles, absolutePaths };
}

/** @param translated What the mount has become, without the mounts of the volumes below it. */
function absoluteDataPath(
  mount: ComposeMount,
  translated: DirectoryMount | PayloadUse | undefined,
  place: Place,
): AbsoluteDataPath[] {
  if (translated === undefined || 'file' in translated || translated.directory.kind !== 'data') return [];
  const path = noteAbsoluteSource(mount, place);
  return path === undefined ? [] : [{ path, volume: translated.directory.volume }];
}

function warnAboutHomeDirectory(volume: ComposeMount, place: Place): void {
  const { written } = place.key('source');
  const relativeTo = written?.kind === 'scalar' ? written.relativeTo : undefined;
  if (relativeTo === 'home') place.warn(`"~" is your own home directory, so the nodes need ${volume.source}.`);
}

/** Translates an entry of `volumes` whose type is `tmpfs`. */
function translateTmpfsVolume(volume: ComposeMount, place: Place): Mount {
  const { size, mode } = volume.tmpfs ?? {};
  if (mode !== undefined && DECIMAL_MODES.test(String(mode)))
    place.key('tmpfs', 'mode').warn(`The decimal number ${mode} is the mode 0${mode.toString(8)}. Write 0${mode}.`);
  const TmpfsOptions =
    volume.tmpfs && compact<TmpfsOptions>({ SizeBytes: size ? Number(size) : undefined, Mode: mode });
  return compact<Mount>({ ...commonFields(volume, place), Type: 'tmpfs', TmpfsOptions });
}

/** Whether a mount is of a named volume whose data is stored on one node. */
export function isLocalVolume(mount: Mount): boolean {
  return localVolumeMounts({ ContainerSpec: { Mounts: [{ ...mount, ReadOnly: false }] } }).length > 0;
}

function reportIneffectiveOptions(volume: ComposeMount, place: Place): void {
  if (volume.consistency !== undefined) place.key('consistency').note('This key has no effect on Linux.');
  // The user has no path on the nodes to label for a relative mount.
  if (volume.bind?.selinux !== undefined && projectSourceOf(volume, place) !== undefined)
    place.note(`The option "${volume.bind.selinux}" has no effect.`);
  else if (volume.bind?.selinux !== undefined)
    place.note(
      `The option "${volume.bind.selinux}" has no effect. With SELinux, label the files on the nodes yourself.`,
    );
  for (const type of ['bind', 'volume', 'tmpfs', 'image'] as const) {
    const settings = Object.keys(volume[type] ?? {}).filter((key) => key !== 'selinux');
    if (type !== volume.type && settings.length > 0)
      place.key(type).warn(`The ${type} options have no effect on a mount of the type ${volume.type}.`);
  }
}

function commonFields({ source, target, read_only }: ComposeMount, place: Place): Mount {
  return compact<Mount>({
    Source: source && templateField(source, place),
    Target: templateField(target, place),
    ReadOnly: read_only,
  });
}

function isDataMount(mount: Mount, { deploy }: ComposeService): boolean {
  const Labels = { 'ruche.volume.affinity': 'require', ...deploy?.labels };
  return hasRequiredData({ Labels, TaskTemplate: { ContainerSpec: { Mounts: [mount] } } });
}

function translateBind(volume: ComposeMount, service: ComposeService, place: Place): Mount {
  const { propagation, recursive, create_host_path = true } = volume.bind ?? {};
  // Compose creates a missing directory. That is safe for data, whose node is recorded. For any other path, it would hide that a task runs
  // on the wrong node, so the file has to ask for it.
  const isData = isDataMount({ ...commonFields(volume, place), Type: 'bind' }, service);
  const createsSource = create_host_path && (isData || place.key('bind', 'create_host_path').written !== undefined);
  if (!createsSource) place.note(`${quote(volume.source ?? '')} must exist on each node that runs the service.`);
  const options = compact<BindOptions>({
    // Validation rejects an unknown propagation.
    Propagation: propagation as BindOptions['Propagation'],
    CreateMountpoint: createsSource || undefined,
    NonRecursive: recursive === 'disabled' || undefined,
    ReadOnlyNonRecursive: recursive === 'writable' || undefined,
    ReadOnlyForceRecursive: recursive === 'readonly' || undefined,
  });
  return compact<Mount>({ ...commonFields(volume, place), Type: 'bind', BindOptions: unlessEmpty(options) });
}

function translateVolume(volume: ComposeMount, place: Place): PlacedMount {
  const { translation } = place;
  const { nocopy, subpath, labels } = volume.volume ?? {};
  const templates = (texts: Readonly<Record<string, string>>) => {
    place.spend('values', Object.keys(texts).length);
    return mapValues(texts, (text) => templateField(text, place));
  };
  const options = compact<VolumeOptions>({ NoCopy: nocopy, Subpath: subpath, Labels: labels && templates(labels) });
  const definition = volume.source === undefined ? undefined : own(translation.model.volumes, volume.source);
  if (definition === undefined) {
    const VolumeOptions = unlessEmpty(options);
    return { place, mount: compact<Mount>({ ...commonFields(volume, place), Type: 'volume', VolumeOptions }) };
  }
  const { name, external, driver, driver_opts } = definition;
  const common = { ...commonFields({ ...volume, source: name }, place), Type: 'volume' } as const;
  if (external) return { place, volumeKind: 'external', mount: { ...common, VolumeOptions: options } };
  const device = translation.root.key('volumes', volume.source ?? '', 'driver_opts', 'device');
  const isBind = /(^|,)r?bind(,|$)/.test(driver_opts?.o ?? '');
  if (isBind && textOf(device.written)?.startsWith('/') === false)
    device.reject(
      'relative-bind-mount',
      "the nodes do not have the project's directory; write an absolute path, or mount the relative path in the service instead of this volume",
    );
  else if (isBind && pathInProject(driver_opts?.device ?? '', translation) !== undefined)
    device.warn(
      "This is a path on the nodes. To send the project's directory, mount it in the service instead of this volume.",
    );
  const DriverConfig = compact<NonNullable<VolumeOptions['DriverConfig']>>({
    Name: driver,
    Options: driver_opts && templates(driver_opts),
  });
  const VolumeOptions = compact<VolumeOptions>({
    ...options,
    Labels: translation.labels({ ...templates(definition.labels ?? {}), ...options.Labels }),
    DriverConfig: unlessEmpty(DriverConfig),
  });
  return { place, volumeKind: 'managed', mount: { ...common, VolumeOptions } };
}

/** Translates `TARGET[:OPTIONS]`. */
function translateTmpfs(entry: string, place: Place): Mount {
  const [target, optionText = ''] = cut(entry, ':');
  let options: TmpfsOptions = {};
  let isReadOnly = false;
  for (const option of optionText.split(',')) {
    place.spend('values', 1);
    const [name, value = ''] = cut(option, '=');
    const sizeBytes = name === 'size' && value.length < 32 ? parseSize(value) : undefined;
    if (sizeBytes !== undefined) options = { ...options, SizeBytes: sizeBytes };
    else if (name === 'mode' && /^[0-7]{1,5}$/.test(value)) options = { ...options, Mode: Number.parseInt(value, 8) };
    else if (option === 'exec' || option === 'noexec') options = { ...options, Options: [[option]] };
    else if (option === 'ro' || option === 'rw') isReadOnly = option === 'ro';
    else if (/^[ug]id$/.test(name) && value !== '0')
      place.reject(
        'unsupported',
        "root owns a service's tmpfs; to let any user write to it, replace uid, gid and mode with mode=1777",
      );
    // A tmpfs of a service always has these.
    else if (!['', 'nosuid', 'nodev', 'uid=0', 'gid=0'].includes(option))
      place.reject('unsupported', `a service's tmpfs cannot have ${quote(option)}; use size, mode, exec and ro`);
  }
  return compact<Mount>({
    Type: 'tmpfs',
    Target: templateField(target, place),
    ReadOnly: isReadOnly || undefined,
    TmpfsOptions: unlessEmpty(options),
  });
}
