import { lstat, readdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import {
  type ChangedFile,
  cleanPath,
  MAX_CHANGED_FILES,
  MAX_CHANGED_PATH,
  SERVICE_ID_LABEL,
  writableFilePaths,
} from '../../../model/index.ts';
import { undefinedIfNotFound } from '../../../os/index.ts';
import { isFromVolume } from '../../mount-targets/resolve.ts';
import type { EngineContext } from '../context.ts';
import { stagedCopyPath } from '../user-namespace/stage.ts';
import type { ResolvedMount } from '../volumes/volume-record.ts';
import { isSecretFile } from './mounts.ts';
import type { ContainerRecord } from './record.ts';

/** The names of the volumes that have the empty and the large single files of projects start with this. */
const CONTENT_VOLUME_PREFIX = 'ruche-files-';

/**
 * Returns one file for each service whose running tasks have written to a single file of their project. A change of the owner or the
 * mode does not count, because entrypoints repeat it at each start.
 */
export async function findChangedFiles(context: EngineContext): Promise<ChangedFile[]> {
  const changed = new Map<string, ChangedFile>();
  for (const { record } of context.containers.all()) {
    const ServiceID = record.create.Labels?.[SERVICE_ID_LABEL];
    if (ServiceID === undefined || changed.has(ServiceID)) continue;
    const path = await findChangedFile(context, record);
    if (path !== undefined) changed.set(ServiceID, { ServiceID, Path: path.slice(0, MAX_CHANGED_PATH) });
  }
  return [...changed.values()].slice(0, MAX_CHANGED_FILES);
}

async function findChangedFile(context: EngineContext, record: ContainerRecord): Promise<string | undefined> {
  const { state, create, mounts } = record;
  const writablePaths = writableFilePaths(create.Labels);
  if (state.kind !== 'running' || writablePaths.length === 0) return undefined;
  for (const mount of mounts.filter(({ target }) => writablePaths.includes(cleanPath(target)))) {
    const copy = await hostPathOfCopy(context, record, mount);
    const stats = copy === undefined ? undefined : await lstat(copy).catch(undefinedIfNotFound);
    if (stats !== undefined && stats.mtimeMs > Date.parse(state.startedAt)) return mount.target;
  }
  return undefined;
}

/** Returns where the node has the task's copy of a file. A user can set the label too, and any other source may hang. */
async function hostPathOfCopy(
  context: EngineContext,
  record: ContainerRecord,
  mount: ResolvedMount,
): Promise<string | undefined> {
  if (mount.kind !== 'bind') return undefined;
  if (isFromVolume(mount)) return await fileOfContentVolume(context, basename(dirname(mount.source)));
  if (!isSecretFile(context, mount.source)) return undefined;
  if (!record.hasUserNamespace) return mount.source;
  // The stage exists only in the mount namespace of the container's monitor.
  const monitor = record.state.kind === 'running' ? record.state.monitor : undefined;
  return monitor && `/proc/${monitor.pid}/root${stagedCopyPath(mount.target)}`;
}

/** The source of such a mount exists only while the container starts. The volume behind it contains nothing but the file. */
async function fileOfContentVolume({ volumes }: EngineContext, volume: string): Promise<string | undefined> {
  if (!volume.startsWith(CONTENT_VOLUME_PREFIX)) return undefined;
  const directory = volumes.dataPath(volume);
  const [name] = (await readdir(directory).catch(undefinedIfNotFound)) ?? [];
  return name === undefined ? undefined : join(directory, name);
}
