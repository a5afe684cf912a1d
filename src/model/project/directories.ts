import { stackOfClone } from '../access/preview-name.ts';
import { containerLabelValue } from '../labels/container.ts';
import { PROJECT_DIRECTORIES_LABEL, type ProjectDirectory } from '../labels/project-labels.ts';
import { type PayloadFile, payloadFiles } from '../secret/payload-files.ts';
import type { TaskSpec } from '../spec/service-spec.ts';

/** What happens to a file that both the project and the application have changed. */
export const conflictResolutions = ['keep', 'overwrite'] as const;
export type ConflictResolution = (typeof conflictResolutions)[number];

/** Returns the directories of its project that a task mounts. */
export function projectDirectories(task: TaskSpec | undefined): readonly ProjectDirectory[] {
  const container = task?.ContainerSpec;
  const listed = containerLabelValue(container, PROJECT_DIRECTORIES_LABEL) ?? [];
  // Only the mount is authorized, so an entry without one means nothing.
  return listed.filter(({ Volume }) =>
    container?.Mounts?.some(({ Type, Source }) => Type === 'volume' && Source === Volume),
  );
}

/** Returns how the targets of the secrets start that are copied into a volume instead of being mounted. */
export function privateFilePrefix(volume: string): string {
  return `/.ruche/${volume}/`;
}

/** Returns the secrets that are the private files of a volume, by their paths in it. */
function privateFilesOf(task: TaskSpec | undefined, volume: string): Map<string, PayloadFile> {
  const prefix = privateFilePrefix(volume);
  const files = payloadFiles(task?.ContainerSpec ?? {}).filter(({ path }) => path.startsWith(prefix));
  return new Map(files.map((file) => [file.path.slice(prefix.length), file]));
}

/** Returns a text for each volume of a project directory. It is equal for two specs that put the same files there. */
export function projectFileVersions(task: TaskSpec | undefined): Map<string, string> {
  const versions = new Map<string, string>();
  for (const { Kind, Volume, Image } of projectDirectories(task)) {
    if (Kind !== 'data') continue;
    const secrets = Array.from(privateFilesOf(task, Volume).values(), ({ id }) => id);
    versions.set(Volume, [Image, ...secrets.sort()].join());
  }
  return versions;
}

/** Describes where the files of one version of a directory are. */
export interface ProjectFileSet {
  readonly directory: ProjectDirectory;
  /** The stack that the image must belong to. */
  readonly stack: string | undefined;
  /** The contents of the private files by path. The image has empty files in their place. */
  readonly privateFiles: ReadonlyMap<string, Uint8Array>;
  /** The modes and the owners of those files. They apply if there is no image, as for a single file that is data. */
  readonly attributes?: ReadonlyMap<string, Pick<PayloadFile, 'mode' | 'uid' | 'gid'>>;
}

/** @param read Returns the content of a secret. */
export function projectFileSets(
  task: TaskSpec | undefined,
  stack: string | undefined,
  read: (file: PayloadFile) => Uint8Array,
): ProjectFileSet[] {
  return projectDirectories(task).map((directory) => {
    const attributes = privateFilesOf(task, directory.Volume);
    const privateFiles = new Map(Array.from(attributes, ([path, file]) => [path, read(file)]));
    // A clone runs the files that were uploaded for its stack.
    return { directory, stack: stackOfClone(stack) ?? stack, privateFiles, attributes };
  });
}

/** Returns the repository under which the files of a directory are uploaded and listed. */
export function projectImageName(path: string): string {
  const words = path.toLowerCase().match(/[a-z0-9]{1,30}/g) ?? ['project'];
  return `ruche-files/${words.slice(-4).join('-')}`;
}
