/** Adds the files of the project's directories to a translated stack. See docs/design/deployments.md#project-directories. */
import { statSync } from 'node:fs';
import { posix } from 'node:path';
import { RucheError } from '../../../../base/index.ts';
import {
  fail,
  mountedFileName,
  type Stack,
  type StackDirectory,
  type StackPayload,
  type StackService,
} from '../../../../compose/index.ts';
import type { SavedImage } from '../../../../images/index.ts';
import {
  COMMAND,
  type ContainerSpec,
  equalCanonical,
  isWithinPath,
  type Mount,
  PROJECT_DIRECTORIES_LABEL,
  type ProjectDirectory,
  type ProjectEntry,
  payloadFiles,
  privateFilePrefix,
  STACK_LABEL,
  UNTRACKED_FILES_LABEL,
} from '../../../../model/index.ts';
import type { Checkout } from '../checkout/checkout.ts';
import { DirectoryComparison } from '../checkout/directory.ts';
import { GitFiles } from './git.ts';
import { packDirectory } from './pack.ts';
import { type MountPoints, type PrivateFile, type Scan, type ScanContext, scanDirectory } from './scan.ts';

export interface PackedDirectory extends StackDirectory, Scan {
  /** It is undefined for an empty directory. */
  readonly imageId: string | undefined;
  /** The image to upload, unless the deployed one has the same files. */
  readonly image: SavedImage | undefined;
  /** Distinguishes it from the stack's other directories, and stays the same when its files change. */
  readonly key: string;
}

export interface PackedStack {
  /** Its specs name the images of the directories, and it has the secrets for their private files. */
  readonly stack: Stack;
  readonly directories: readonly PackedDirectory[];
}

/** @throws {RucheError} `compose-rejected` with the location of a mount whose files cannot be uploaded. */
export async function attachDirectories(
  stack: Stack,
  projectDirectory: string,
  checkout: Checkout,
): Promise<PackedStack> {
  const context = { git: new GitFiles(projectDirectory), projectUid: statSync(projectDirectory).uid };
  const packed = new Map<string, PackedDirectory>();
  const services: StackService[] = [];
  for (const service of stack.services) {
    const own: PackedDirectory[] = [];
    for (const directory of service.directories ?? []) {
      const mountPoints = mountPointsIn(directory, service);
      const key = JSON.stringify([directory.volume, ...mountPoints]);
      const result = packed.get(key) ?? { key, ...(await pack(checkout, directory, mountPoints, context)) };
      packed.set(key, result);
      own.push(result);
    }
    services.push(own.length === 0 ? service : withDirectories(stack.name, service, own));
  }
  const directories = [...packed.values()];
  const added = directories.flatMap((directory) =>
    directory.privateFiles.map((file) => secretOf(stack.name, directory, file)),
  );
  const secrets = new Map([...stack.secrets, ...added].map((secret) => [secret.name, secret]));
  return { stack: { ...stack, services, secrets: [...secrets.values()] }, directories };
}

/** Reports whether a writable directory sends files that may be data, because Git neither tracks nor ignores them. */
export function sendsUntrackedFiles({ kind, isVersioned, entries }: PackedDirectory): boolean {
  return kind === 'data' && !isVersioned && entries.some((entry) => entry.kind !== 'directory');
}

async function pack(
  checkout: Checkout,
  directory: StackDirectory,
  mountPoints: MountPoints,
  context: Omit<ScanContext, 'comparison'>,
) {
  try {
    const comparison = new DirectoryComparison(checkout, directory);
    const scanned = { ...directory, ...(await scanDirectory(directory, mountPoints, { ...context, comparison })) };
    const same = comparison.versions.find(
      (version) => version.Error === undefined && haveSameFiles(version.Entries, scanned.entries),
    );
    // An image names its stack, so a preview needs its own. That still shares the layers.
    if (same !== undefined && checkout.deployedStack === checkout.stack)
      return { ...scanned, imageId: same.Image, image: undefined };
    const image = await packDirectory(checkout.stack, scanned, comparison.layers);
    comparison.checkUnreadable(image?.id);
    return { ...scanned, imageId: image?.id, image };
  } catch (error) {
    if (!(error instanceof RucheError)) throw error;
    const advice =
      error.code === 'directory-unsuitable'
        ? `; mount a named volume instead, and fill it with "${COMMAND.volumeImport}"`
        : '';
    return fail(directory.location, error.message + advice, 'relative-bind-mount');
  }
}

/** The layer of a file depends on which checkout has sent it, so it does not count. */
function haveSameFiles(a: readonly ProjectEntry[], b: readonly ProjectEntry[]): boolean {
  const withoutLayer = ({ layer: _layer, ...entry }: ProjectEntry) => entry;
  return equalCanonical(a.map(withoutLayer), b.map(withoutLayer));
}

function targetOf({ volume }: StackDirectory, { Mounts = [] }: ContainerSpec): string {
  return Mounts.find(({ Source }) => Source === volume)?.Target ?? '';
}

/** All services get the same files in a volume, so only read-only content depends on the other mounts of a service. */
function mountPointsIn(directory: StackDirectory, { spec, directories = [] }: StackService): MountPoints {
  const points = new Map<string, 'file' | 'directory'>(directory.nestedVolumes.map((path) => [path, 'directory']));
  if (directory.kind === 'data') return points;
  const container = spec.TaskTemplate?.ContainerSpec ?? {};
  const target = posix.resolve('/', targetOf(directory, container));
  const inside = (path: string) => (isWithinPath(path, target) ? posix.relative(target, path) : '');
  for (const { path } of payloadFiles(container)) points.set(inside(path), 'file');
  for (const mount of container.Mounts ?? []) {
    const path = inside(mount.Target ?? '');
    if (path !== '')
      points.set(path, isFileMount(mount, posix.join(directory.source, path), directories) ? 'file' : 'directory');
  }
  points.delete('');
  return points;
}

/** Only the node knows what a host path is, so the project must have its mount point, as under Compose. */
function isFileMount(
  { Type, Source, VolumeOptions }: Mount,
  mountPoint: string,
  directories: readonly StackDirectory[],
): boolean {
  const isFile = (path: string) => statSync(path, { throwIfNoEntry: false })?.isFile() === true;
  if (Type === 'bind') return isFile(mountPoint);
  const directory = directories.find(({ volume }) => volume === Source);
  if (directory === undefined || VolumeOptions?.Subpath === undefined) return false;
  return directory.kind === 'content' || isFile(posix.join(directory.source, VolumeOptions.Subpath));
}

function secretOf(stack: string, directory: StackDirectory, { path, content }: PrivateFile): StackPayload {
  const name = mountedFileName(stack, posix.join(directory.path, path));
  return { kind: 'managed', name, spec: { Name: name, Labels: { [STACK_LABEL]: stack } }, content, origin: 'mount' };
}

function withDirectories(stack: string, service: StackService, directories: readonly PackedDirectory[]): StackService {
  const { spec } = service;
  const container = spec.TaskTemplate?.ContainerSpec ?? {};
  const listed = directories.map(
    ({ path, volume, kind, imageId }): ProjectDirectory => ({
      Path: path,
      Volume: volume,
      Kind: kind,
      ...(imageId !== undefined && { Image: imageId }),
    }),
  );
  const references = directories.flatMap((directory) =>
    directory.privateFiles.map((file) => {
      const { path, uid, gid, mode } = file;
      const File =
        directory.kind === 'data'
          ? { Name: privateFilePrefix(directory.volume) + path, UID: '0', GID: '0', Mode: mode }
          : { Name: posix.join(targetOf(directory, container), path), UID: `${uid}`, GID: `${gid}`, Mode: mode };
      return { SecretName: secretOf(stack, directory, file).name, File };
    }),
  );
  const ContainerSpec = {
    ...container,
    Labels: { ...container.Labels, [PROJECT_DIRECTORIES_LABEL]: JSON.stringify(listed) },
    ...(references.length > 0 && { Secrets: [...(container.Secrets ?? []), ...references] }),
  };
  // This is a service label, so that committing the files replaces no task.
  const untracked = directories.filter(sendsUntrackedFiles).map(({ volume }) => volume);
  const Labels = { ...spec.Labels, ...(untracked.length > 0 && { [UNTRACKED_FILES_LABEL]: untracked.join() }) };
  return { ...service, spec: { ...spec, Labels, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } } };
}
