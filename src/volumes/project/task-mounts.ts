/**
 * Turns the mounts of project directories, which are directories that a deployment has uploaded from a Compose project,
 * into mounts of volumes on this node.
 */
import { hash } from 'node:crypto';
import type { MountRequest, ProjectMounts } from '../../agent/index.ts';
import { type Log, messageOf } from '../../base/index.ts';
import {
  cleanPath,
  type FileOwner,
  isWithinPath,
  type Mount,
  type ProjectFileSet,
  type VolumeReference,
} from '../../model/index.ts';
import { refused } from '../errors.ts';
import type { VolumeEngine } from '../host/volume-engine.ts';
import { versionOf } from './file-set.ts';
import { runHelper } from './helper-client.ts';
import type { ProjectVolumes } from './project-volumes.ts';
import type { Subpaths } from './subpaths.ts';
import type { TaskUsers } from './task-users.ts';

/** The name of a volume with read-only content. It has no stack's prefix, so no operator can mount it and change it. */
export const CONTENT_VOLUME = /^ruche-files-[0-9a-f]{32}$/;

export interface TaskMountsOptions {
  readonly engine: VolumeEngine;
  readonly volumes: ProjectVolumes;
  readonly subpaths: Subpaths;
  readonly users: TaskUsers;
  readonly log: Log;
}

/** One mount of a project directory, as this node provides it. */
interface ResolvedMount {
  readonly files: ProjectFileSet;
  readonly volume: VolumeReference;
  readonly subpath: string;
  /** The mount that is passed to the engine. */
  readonly mount: Mount & { readonly Source: string };
}

/** Provides the project directories of this node's tasks. */
export class TaskMounts implements ProjectMounts {
  readonly #options: TaskMountsOptions;
  /** The mounts of the containers that are being created or started. */
  readonly #pending = new Set<readonly ResolvedMount[]>();

  constructor(options: TaskMountsOptions) {
    this.#options = options;
  }

  userOf(image: string, user: string | undefined, signal: AbortSignal): Promise<FileOwner> {
    return this.#options.users.resolve(image, user, signal);
  }

  async provide<T>(
    request: MountRequest,
    signal: AbortSignal,
    use: (mounts: readonly Mount[]) => Promise<T>,
  ): Promise<T> {
    const resolved = request.mounts.map((mount, index) => this.#resolve(request, mount, index));
    const own = resolved.filter((each) => each !== undefined);
    this.#pending.add(own);
    try {
      for (const each of own) await this.#prepare(request, each, signal);
      return await use(request.mounts.map((mount, index) => resolved[index]?.mount ?? mount));
    } finally {
      this.#pending.delete(own);
      for (const { subpath, mount } of own) if (subpath !== '') await this.#options.subpaths.release(mount.Source);
    }
  }

  async collect(signal: AbortSignal): Promise<void> {
    const { engine, volumes, log } = this.#options;
    const isPending = (name: string) => [...this.#pending].flat().some(({ volume }) => volume.Name === name);
    try {
      for (const { Name } of await engine.list(signal)) {
        if (!CONTENT_VOLUME.test(Name) || isPending(Name)) continue;
        await volumes.removeUnless(
          Name,
          async () => isPending(Name) || (await engine.containersOf(Name)).length > 0,
          signal,
        );
      }
    } catch (error) {
      log.warn({ reason: messageOf(error) }, 'failed to remove unused files of projects');
    }
  }

  #resolve(request: MountRequest, mount: Mount, index: number): ResolvedMount | undefined {
    const { taskId, user, fileSets, writablePaths } = request;
    const files = fileSets.find(({ directory }) => directory.Volume === mount.Source);
    if (files === undefined || mount.Type !== 'volume') return undefined;
    const { Target = '', VolumeOptions: { Labels = {}, Subpath = '' } = {} } = mount;
    const isContent = files.directory.Kind === 'content';
    // An empty or large single file is uploaded like a directory of read-only content. A task that writes to it gets a
    // volume of its own, so that readers and later tasks, which may have more privileges, see the file as it was sent.
    const isWritableFile = isContent && Subpath !== '' && writablePaths.includes(cleanPath(Target));
    const identity = [files.stack, versionOf(files), user.uid, user.gid, ...(isWritableFile ? [taskId] : [])];
    const key = hash('sha256', JSON.stringify(identity)).slice(0, 32);
    const volume = isContent ? { Name: `ruche-files-${key}`, Labels: {} } : { Name: files.directory.Volume, Labels };
    const common = { Target, ReadOnly: isContent ? !isWritableFile : mount.ReadOnly === true };
    const subpath = cleanPath(`/${Subpath}`).slice(1);
    if (subpath === '') {
      const VolumeOptions = { NoCopy: true, Labels: volume.Labels };
      return { files, volume, subpath, mount: { ...common, Type: 'volume', Source: volume.Name, VolumeOptions } };
    }
    // Refuse targets in /proc, /sys and /dev. Engines allow a bind mount there, because they assume that a bind mount
    // needs a privilege, and this one does not.
    if (/^\/(proc|sys|dev)(\/|$)/.test(cleanPath(Target)))
      throw refused(
        `a path in ${files.directory.Path} cannot be mounted at ${Target}, which the container runtime uses`,
      );
    const Source = this.#options.subpaths.sourceOf(volume.Name, `${taskId}-${index}`);
    return { files, volume, subpath, mount: { ...common, Type: 'bind', Source } };
  }

  async #prepare(
    { step, user }: MountRequest,
    { files, volume, subpath, mount }: ResolvedMount,
    signal: AbortSignal,
  ): Promise<void> {
    const { volumes, subpaths } = this.#options;
    if (step === 'create') {
      // Only read-only content is written now. The task that this one replaces may still be running, so its writable
      // data must not change yet.
      if (files.directory.Kind === 'content') await volumes.update(volume, files, user, signal);
      else await volumes.ensure(volume, signal);
      if (subpath !== '') await subpaths.reserve(mount.Source);
      return;
    }
    const { directory, entries } = await volumes.update(volume, files, user, signal);
    const writer = mount.ReadOnly || user.uid === 0 ? undefined : user;
    if (files.directory.Kind === 'data' && (writer !== undefined || subpath !== '')) {
      const paths = entries.map(({ path }) => path).filter((path) => subpath === '' || isWithinPath(path, subpath));
      await runHelper({ operation: 'grant', directory, subpath, writer, paths }, signal);
    }
    if (subpath !== '') await subpaths.bind(mount.Source, directory, subpath, signal);
  }
}
