/** Finds, measures and deletes what previews have stored on this node. */

import { basename, dirname } from 'node:path';
import type { Engine } from '../../engine/index.ts';
import { parentStackOf, previewOfObjectName, SERVICE_NAME_LABEL, STACK_LABEL } from '../../model/index.ts';
import { ExecError, exec, TOOL_ENVIRONMENT } from '../../os/index.ts';
import { CONTENT_VOLUME, type NodeCopies, type VolumeEngine } from '../../volumes/index.ts';
import { containerDirectories } from './disk-users.ts';

export interface PreviewFiles {
  /** Returns the stacks with a container, a volume or trash here whose names are those of previews. */
  list(signal: AbortSignal): Promise<StoredPreview[]>;
}

export interface StoredPreview {
  readonly stack: string;
  /** Returns the allocated bytes of the volumes, trash, writable layers and logs, or `undefined` if that takes too long. */
  measure(timeoutMs: number, signal: AbortSignal): Promise<number | undefined>;
  /** Kills and removes the containers, and then deletes the volumes and the trash. */
  delete(signal: AbortSignal): Promise<void>;
}

export function previewFiles(
  engine: Pick<Engine, 'inspectContainer' | 'removeContainer'>,
  volumeEngine: Pick<VolumeEngine, 'list' | 'listContainers'>,
  copies: Pick<NodeCopies, 'deletePreviewVolume' | 'purge' | 'trashedVolumes'>,
): PreviewFiles {
  async function list(signal: AbortSignal): Promise<StoredPreview[]> {
    const volumes = await volumeEngine.list(signal);
    const volumesByStack = Map.groupBy(volumes, ({ Labels }) => Labels?.[STACK_LABEL] ?? '');
    const containersByStack = Map.groupBy(await volumeEngine.listContainers(), ({ Labels }) =>
      previewOfContainer(Labels),
    );
    const trashByStack = Map.groupBy(copies.trashedVolumes, ({ Trash }) => Trash.Stack ?? '');
    const stacks = new Set([...volumesByStack.keys(), ...containersByStack.keys(), ...trashByStack.keys()]);
    const previews = [...stacks].filter((stack) => parentStackOf(stack) !== undefined);
    return previews.map((stack) => {
      const containers = containersByStack.get(stack) ?? [];
      const named = (volumesByStack.get(stack) ?? []).map(({ Name }) => Name);
      const trashed = trashByStack.get(stack) ?? [];
      // Anonymous volumes and those with the project's files have no label. They are removed after their containers.
      const mounted = containers.flatMap(({ Mounts }) => Mounts.map(volumeOfMount));
      const names = new Set([...named, ...mounted, ...trashed.map(({ Name }) => Name)]);
      return {
        stack,
        async measure(timeoutMs, inner) {
          const ofVolumes = volumes.filter(({ Name }) => names.has(Name)).map(({ Mountpoint }) => Mountpoint);
          const ofContainers = await Array.fromAsync(containers, ({ Id }) => containerDirectories(engine, Id, inner));
          return await measureTrees([...ofVolumes, ...ofContainers.flat()].filter(Boolean), timeoutMs, inner);
        },
        async delete(inner) {
          await Promise.all(containers.map(({ Id }) => engine.removeContainer(Id, inner)));
          for (const name of named) await copies.deletePreviewVolume(name, inner);
          await copies.purge(trashed.map(({ Trash }) => Trash.ID));
        },
      };
    });
  }

  return { list };
}

/** A single file of the project is a bind mount, whose source is in a directory with the name of its volume. */
function volumeOfMount({ Name, Source = '' }: { Name?: string | undefined; Source?: string | undefined }) {
  const parent = basename(dirname(Source));
  return CONTENT_VOLUME.test(parent) ? parent : Name;
}

/**
 * Returns the preview that a container belongs to, or an empty string. The stack label alone is not enough to delete a
 * container, because a container of any other service can inherit that label from its image. The agent always sets the
 * name of the service, and the services of a preview are named after it.
 */
function previewOfContainer(labels: Readonly<Record<string, string>> | null | undefined): string {
  const stack = previewOfObjectName(labels?.[SERVICE_NAME_LABEL] ?? '');
  return stack !== undefined && stack === labels?.[STACK_LABEL] ? stack : '';
}

async function measureTrees(trees: readonly string[], timeoutMs: number, signal: AbortSignal) {
  if (trees.length === 0) return 0;
  const options = ['--summarize', '--total', '--block-size=1', '--one-file-system', '--files0-from=-'];
  try {
    // The exit code is ignored, because files vanish while a preview runs. The total counts all others.
    const { stdout } = await exec('du', options, { input: trees.join('\0'), env: TOOL_ENVIRONMENT, timeoutMs, signal });
    const total = /^(\d+)\ttotal$/m.exec(stdout)?.[1];
    return total === undefined ? undefined : Number(total);
  } catch (error) {
    signal.throwIfAborted();
    if (error instanceof ExecError) return undefined;
    throw error;
  }
}
