/** Translates the Compose files that a revision has stored. It sees no disk and no shell. See docs/design/checkouts.md. */
import type { DeployedCheckout } from '../../contract/index.ts';
import { payloadFiles, type StoredFile, type StoredProject } from '../../model/index.ts';
import { type FileInfo, type MemoryFile, memoryFiles, type ProjectFiles } from '../files.ts';
import type { Project, ProjectRequest } from '../load/project.ts';
import type { ClusterValue } from '../load/variables.ts';
import type { Stack, StackService } from '../translate/stack.ts';
import { translateProject } from '../translate/translate.ts';
import { type CheckoutFlags, ProjectInputs } from './project-inputs.ts';
import { clusterVariables } from './variables.ts';

/** The content of each file that the cluster keeps. A client never gets the real one. */
export const KEPT_CONTENT = new Uint8Array(1);

/** Stands for a value from the shell that no spec contains, such as a secret or a token for a build. */
export const WITHHELD_VALUE = 'withheld-value-of-the-shell';

/** A stored project, and the files that the user has added to it. */
export class StoredInputs extends ProjectInputs {
  readonly stored: StoredProject;
  readonly added: ProjectFiles;
  /** The paths that the translation has checked, and that are neither stored nor added. */
  readonly missingPaths = new Set<string>();
  readonly #texts: ProjectFiles;

  /** @param added By the path in the project. They replace stored files. */
  constructor(
    name: string,
    deployed: DeployedCheckout,
    stored: StoredProject,
    added: ReadonlyMap<string, MemoryFile> = new Map(),
    flags: CheckoutFlags = {},
  ) {
    super(name, stored.Directory || '/', deployed, flags);
    this.stored = stored;
    this.added = memoryFiles(Array.from(added, ([path, file]) => [this.absolute(path), file] as const));
    const texts = Object.entries(stored.Texts ?? {});
    this.#texts = memoryFiles(texts.map(([path, content]) => [this.absolute(path), { content }] as const));
  }

  protected exists(path: string): boolean {
    return this.#isAdded(path) || this.tracks(path);
  }

  tracks(path: string): boolean {
    return !this.#isAdded(path) && this.#texts.stat(this.absolute(path))?.kind === 'file';
  }

  #isAdded(path: string): boolean {
    return this.added.stat(this.absolute(path))?.kind === 'file';
  }

  /** Returns the request that loads the project. Nothing on this machine can be chosen, so all authors are trusted. */
  loadRequest(): ProjectRequest {
    const { keptVariableFiles, storedVariables } = clusterVariables(this);
    const { ComposeFiles, Profiles, Values = {} } = this.stored;
    const sourceOf = (path: string) => (this.#isAdded(path) ? this.added : this.#texts);
    return {
      files: {
        stat: (path) => sourceOf(path).stat(path) ?? this.#noteMissing(path),
        read: (path) => sourceOf(path).read(path),
      },
      variables: new Map(Object.entries(Values)),
      workingDirectory: this.directory,
      composeFiles: ComposeFiles,
      profiles: Profiles,
      name: this.stack,
      keptVariableFiles: new Map(Array.from(keptVariableFiles, ([path, lines]) => [path, trusted(lines)])),
      storedVariables: trusted(storedVariables),
    };
  }

  /** Returns the files as the translation should see them. */
  translationFiles(): ProjectFiles {
    const recorded = Object.entries(this.stored.Files ?? {});
    const known = new Map(recorded.map(([path, file]) => [this.absolute(path), fileInfoOf(file)]));
    return {
      stat: (path) =>
        (this.#isAdded(path) ? undefined : known.get(path)) ?? this.added.stat(path) ?? this.#noteMissing(path),
      read: (path) => (this.#isAdded(path) ? this.added.read(path) : KEPT_CONTENT),
    };
  }

  #noteMissing(path: string): undefined {
    this.missingPaths.add(this.relative(path));
  }

  link() {
    const { Path, Target } = this.stored.Link ?? {};
    return Path && Target ? { path: Path, target: Target } : undefined;
  }

  translate(project: Project, files = this.translationFiles()): Stack {
    const { HostPaths: hostPaths, Record: record } = this.deployed;
    const paths = { hostPaths, projectPaths: record?.AbsolutePaths, link: this.link() };
    return translateProject(project, files, new Set(this.stored.Volumes), paths);
  }
}

function trusted(values: ReadonlyMap<string, ClusterValue>): Map<string, ClusterValue> {
  return new Map(Array.from(values, ([name, value]) => [name, { ...value, untrustedAuthors: [] }]));
}

function fileInfoOf({ Kind, SizeBytes = 0, Mode = 0, Owner }: StoredFile): FileInfo {
  return {
    kind: Kind || 'other',
    sizeBytes: Number(SizeBytes),
    mode: Number(Mode),
    ...(Owner && { owner: { uid: Number(Owner.UID ?? 0), gid: Number(Owner.GID ?? 0) } }),
  };
}

/** Returns `StoredService.Build`, which is the same in each checkout. The secrets of a build do not change its image. */
export function describeBuild({ build, spec }: StackService, directory: string): string {
  // Such a service names the result of another one's build.
  if (build === undefined) return spec.TaskTemplate?.ContainerSpec?.Image ?? '';
  const { location: _location, secrets: _secrets, ...options } = build;
  const isInside = (value: unknown): value is string =>
    typeof value === 'string' && `${value}/`.startsWith(`${directory}/`);
  return JSON.stringify(options, (_key, value) => (isInside(value) ? `.${value.slice(directory.length)}` : value));
}

/** Returns `StoredService.Mounts`. The image of a directory has a mount point for each other mount below it. */
export function describeMounts({ directories = [], spec }: StackService): string {
  if (directories.length === 0) return '';
  const container = spec.TaskTemplate?.ContainerSpec ?? {};
  const volumes = new Set(directories.map(({ volume }) => volume));
  const mounts = container.Mounts ?? [];
  const own = mounts.filter(({ Source = '' }) => volumes.has(Source));
  const targets = [...mounts.map(({ Target = '' }) => Target), ...payloadFiles(container).map(({ path }) => path)];
  const nested = targets.filter((target) => own.some(({ Target }) => target.startsWith(`${Target}/`)));
  return JSON.stringify([own.map(({ Source, Target }) => [Source, Target]), nested]);
}
