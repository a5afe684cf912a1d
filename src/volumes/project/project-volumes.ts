/**
 * Updates the volumes of project directories, which are the directories of a Compose project that services mount. Such
 * a volume can have both the project's files and files that the application has written. A conflict is a file of the
 * application that an update would overwrite.
 */

import { hash } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { type Log, Semaphore } from '../../base/index.ts';
import { MAX_COMMENT_BYTES } from '../../images/tar/index.ts';
import type {
  FileComparison,
  FileComparisonRequest,
  FileOwner,
  FileVersions,
  ProjectEntry,
  ProjectFileSet,
  VolumeReference,
} from '../../model/index.ts';
import { isEmptyHostDirectory } from '../../os/index.ts';
import { disposeOf } from '../copies/deletion.ts';
import { refused } from '../errors.ts';
import { projectStateFormat } from '../formats/formats.ts';
import { findDirectory, type HostEngines } from '../host/directories.ts';
import { requireSpace, type SpaceLimits } from '../host/space.ts';
import { createVolume, identityOf, syncFileSystem } from '../host/staging.ts';
import { MAX_LISTED_CONFLICTS } from '../transport/operations.ts';
import { decodeArchivedState, encodeArchivedState } from './archived-state.ts';
import { type FileChange, findChanges } from './changes.ts';
import { type FileListing, type OpenImage, openFileSet, versionOf } from './file-set.ts';
import { runHelper } from './helper-client.ts';
import type { VolumeState } from './volume-state.ts';

/**
 * How many earlier versions of a project directory a volume remembers. This is more than the revisions that a stack
 * keeps, so every rollback is recognized.
 */
const MAX_EARLIER_VERSIONS = 50;
const NO_FILES: FileListing = { version: '', entries: [] };

export interface ProjectVolumesOptions {
  readonly engines: HostEngines;
  /** The directory in which the node stores its state of project directories, with one file for each volume. */
  readonly stateDirectory: string;
  readonly limits: SpaceLimits;
  readonly openImage: OpenImage;
  readonly log: Log;
}

/** Keeps the project's files in this node's volumes. See docs/design/deployments.md#project-directories. */
export class ProjectVolumes {
  readonly #options: ProjectVolumesOptions;
  readonly #locks = new Map<string, { readonly lock: Semaphore; users: number }>();

  constructor(options: ProjectVolumesOptions) {
    this.#options = options;
  }

  /** Creates a volume if necessary, and returns its directory. */
  async ensure(volume: VolumeReference, signal: AbortSignal): Promise<string> {
    const { engines } = this.#options;
    return (await findDirectory(engines, volume, signal)) ?? (await createVolume(engines, volume, signal));
  }

  /**
   * Creates a volume if necessary, and brings the project's files in it to a version. Returns its directory and those files.
   *
   * @throws {RucheError} `volume-operation-refused` if that would overwrite a file of the application. Nothing has changed then.
   */
  update(
    volume: VolumeReference,
    files: ProjectFileSet,
    user: FileOwner,
    signal: AbortSignal,
  ): Promise<{ directory: string; entries: readonly ProjectEntry[] }> {
    const { openImage, limits } = this.#options;
    return this.#exclusively(volume.Name, signal, async () => {
      const directory = await this.ensure(volume, signal);
      const open = () => openFileSet(files, openImage, signal);
      const state = await this.#load(
        volume.Name,
        directory,
        files.directory.Kind === 'data' ? open : async () => NO_FILES,
      );
      const [applied = NO_FILES, interrupted] = state.bases;
      if (applied.version === versionOf(files) && interrupted === undefined && state.restored === undefined)
        return { directory, entries: applied.entries };

      const { read, ...next } = await open();
      const changes = changesSince(state, next);
      if (changes.length > 0) {
        const kept = await this.#pathsToKeep(directory, changes, state, files, signal);
        const written = changes.flatMap(({ after }) => after ?? []);
        // Twice the size is needed, because each file is staged before it is copied to its place.
        await requireSpace(limits, directory, 2 * written.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0));
        if (!state.bases.some(({ version }) => version === next.version))
          await this.#save(volume.Name, { ...state, bases: [...state.bases, next] });
        await runHelper({ operation: 'merge', directory, changes, user, kept }, signal, read(written));
        await syncFileSystem(directory, signal);
      }
      const earlierVersions = [...new Set([next.version, ...state.earlierVersions])].slice(0, MAX_EARLIER_VERSIONS);
      await this.#save(volume.Name, { identity: state.identity, bases: [next], earlierVersions });
      await projectStateFormat.remove(this.#fileOf(stagedKey(volume.Name, state.identity)));
      return { directory, entries: next.entries };
    });
  }

  /** Finds what an update would do, and notes the user's choice for it. The input has the listings of both versions as JSON. */
  compare(
    { volume, resolution, protectsFiles }: FileComparisonRequest,
    input: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<FileComparison> {
    return this.#exclusively(volume.Name, signal, async () => {
      // The input is not validated, because nodes trust managers.
      const { current = NO_FILES, next = NO_FILES } = (await json(input)) as FileVersions<FileListing>;
      const directory = await findDirectory(this.#options.engines, volume, signal);
      if (directory === undefined) return { written: 0, deleted: 0, conflictCount: 0, conflicts: [] };
      const state = await this.#load(volume.Name, directory, async () => current);
      const changes = changesSince(state, next);
      const isFile = (entry: ProjectEntry | undefined) => entry !== undefined && entry.kind !== 'directory';
      const deleted = changes
        .filter(({ before, after }) => before.some(isFile) && !isFile(after))
        .map(({ path }) => path);
      const protectedPaths = new Set(protectsFiles ? deleted : []);
      const modified = await runHelper({ operation: 'compare', directory, changes }, signal);
      const conflicts = [...new Set([...modified, ...protectedPaths])];
      if (resolution !== undefined) {
        // If the project has never written to this volume, all existing files count as those of the application.
        const bases =
          resolution === 'keep' ? state.bases.map((base) => withoutPaths(base, protectedPaths)) : state.bases;
        await this.#save(volume.Name, { ...state, bases, choice: { version: next.version, resolution } });
      }
      return {
        written: changes.filter(({ after }) => isFile(after)).length,
        deleted: deleted.length,
        conflictCount: conflicts.length,
        conflicts: conflicts.slice(0, MAX_LISTED_CONFLICTS),
      };
    });
  }

  /** Yields what precedes the archive in a snapshot of a volume. That is nothing if no task has used it as a project directory. */
  async *archivePrefix(volume: VolumeReference, hasUntracked: boolean, signal: AbortSignal): AsyncGenerator<Buffer> {
    const identity = await identityOf(await findDirectory(this.#options.engines, volume, signal));
    const state = await this.#find(volume.Name, identity);
    if (state === undefined) return;
    const blocks = encodeArchivedState({ bases: state.bases, hasUntracked, ...state.restored });
    if (blocks !== undefined) yield blocks;
    else this.#options.log.warn({ volume: volume.Name }, "the list of the project's files is too large for a snapshot");
  }

  /**
   * Notes which of the project's files a staged snapshot has, so that the first task applies the later releases again.
   *
   * @param verify Reads the archive, and returns the identity of the staged directory, which the swap keeps.
   */
  async noteSnapshot(
    name: string,
    archive: AsyncIterable<Uint8Array>,
    verify: (archive: AsyncIterable<Uint8Array>) => Promise<unknown>,
  ): Promise<string> {
    const start: Uint8Array[] = [];
    async function* observed() {
      let offset = 0;
      for await (const chunk of archive) {
        if (offset < MAX_COMMENT_BYTES) start.push(Buffer.from(chunk));
        offset += chunk.length;
        yield chunk;
      }
    }
    const identity = String(await verify(observed()));
    await this.noteRestored(name, identity, Buffer.concat(start));
    return identity;
  }

  /**
   * Stores which of the project's files some staged data has, so that the first task applies the later releases again.
   * `prefix` starts with the listing that precedes the archive of a snapshot.
   */
  async noteRestored(name: string, identity: string, prefix: Buffer): Promise<void> {
    const archived = decodeArchivedState(prefix);
    if (archived === undefined) return;
    const { bases, hasUntracked } = archived;
    await this.#save(stagedKey(name, identity), { identity, bases, earlierVersions: [], restored: { hasUntracked } });
  }

  /** Notes that staged data is an exact copy of a volume. It would otherwise be assumed to have the files of its next task already. */
  async noteCopy(volume: VolumeReference, identity: string, signal: AbortSignal): Promise<void> {
    const directory = await findDirectory(this.#options.engines, volume, signal);
    const state = await this.#find(volume.Name, await identityOf(directory));
    if (state !== undefined) await this.#save(stagedKey(volume.Name, identity), { ...state, identity });
  }

  /** Runs `work` while no update writes to the volumes, and no other such call has any of them. */
  withoutUpdates<T>(names: readonly string[], signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    // Taking the locks in one order prevents a deadlock.
    const [first, ...others] = [...new Set(names)].sort();
    if (first === undefined) return work();
    return this.#exclusively(first, signal, () => this.withoutUpdates(others, signal, work));
  }

  /** Deletes a volume, unless `isUsed` returns true. No update runs in between. */
  removeUnless(name: string, isUsed: () => Promise<boolean>, signal: AbortSignal): Promise<void> {
    return this.#exclusively(name, signal, async () => {
      if (await isUsed()) return;
      await projectStateFormat.remove(this.#fileOf(name));
      await disposeOf('project-files', () => this.#options.engines.volumes.remove(name));
    });
  }

  async #pathsToKeep(
    directory: string,
    changes: readonly FileChange[],
    state: VolumeState,
    files: ProjectFileSet,
    signal: AbortSignal,
  ): Promise<string[]> {
    const { Kind, Path, Volume } = files.directory;
    const version = versionOf(files);
    const resolution = state.choice?.version === version ? state.choice.resolution : undefined;
    if (Kind === 'content' || resolution === 'overwrite') return [];
    const conflicts = await runHelper({ operation: 'compare', directory, changes }, signal);
    if (conflicts.length === 0) return [];
    const listed = conflicts.slice(0, MAX_LISTED_CONFLICTS).join(', ');
    // Refuse conflicts only for a new version. A rollback or a restore cannot ask the user, and must bring the service
    // back.
    if (resolution === undefined && state.restored === undefined && !state.earlierVersions.includes(version))
      throw refused(
        `both the project and the application have changed ${listed} in ${Path}; deploy with --file-conflicts keep or --file-conflicts overwrite`,
      );
    this.#options.log.warn({ volume: Volume, paths: listed }, "kept the application's version of files of the project");
    return conflicts;
  }

  /**
   * Reads what the node has stored about the project's files in a volume.
   *
   * @param assumed Returns the version to assume for a volume that has arrived with its files, as after a move.
   */
  async #load(name: string, directory: string, assumed: () => Promise<FileListing>): Promise<VolumeState> {
    const identity = await identityOf(directory);
    const stored = await this.#find(name, identity);
    if (stored !== undefined) return stored;
    const { version, entries } = (await isEmptyHostDirectory(directory)) ? NO_FILES : await assumed();
    const state = { identity, bases: [{ version, entries }], earlierVersions: [version] };
    await this.#save(name, state);
    return state;
  }

  async #find(name: string, identity: string | undefined): Promise<VolumeState | undefined> {
    for (const key of [name, stagedKey(name, identity)]) {
      const stored = await projectStateFormat.read(this.#fileOf(key));
      if (stored !== undefined && stored.identity === identity) return stored;
    }
    return undefined;
  }

  async #save(name: string, state: VolumeState): Promise<void> {
    await mkdir(this.#options.stateDirectory, { recursive: true, mode: 0o700 });
    await projectStateFormat.write(this.#fileOf(name), state);
  }

  #fileOf(name: string): string {
    return join(this.#options.stateDirectory, `${hash('sha256', name)}.json`);
  }

  async #exclusively<T>(name: string, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    const entry = this.#locks.get(name) ?? { lock: new Semaphore(1), users: 0 };
    this.#locks.set(name, entry);
    entry.users++;
    try {
      return await entry.lock.run(work, signal);
    } finally {
      entry.users--;
      if (entry.users === 0) this.#locks.delete(name);
    }
  }
}

/**
 * Returns the key under which the state of staged data is stored. It must not replace the state of the volume itself,
 * because the restore can still fail.
 */
const stagedKey = (name: string, identity: string | undefined) => `${name} ${identity}`;

function withoutPaths({ version, entries }: FileListing, paths: ReadonlySet<string>): FileListing {
  return { version, entries: entries.filter(({ path }) => !paths.has(path)) };
}

function changesSince({ bases, restored }: VolumeState, next: FileListing): FileChange[] {
  const before = bases.map(({ entries }) => entries);
  if (restored === undefined || (!restored.hasUntracked && next.entries.length > 0))
    return findChanges(before, next.entries);
  // Keep files that were not in Git and that the project no longer has. A deployment asks before it deletes such files,
  // and a restore cannot know the answer, so they count as those of the application.
  const remaining = new Set(next.entries.map(({ path }) => path));
  const ofProject = before.map((entries) => entries.filter(({ path }) => remaining.has(path)));
  return findChanges(ofProject, next.entries);
}
