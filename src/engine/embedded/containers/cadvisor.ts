// cAdvisor skips a container unless it can read `image/overlay2/layerdb/mounts/ID/mount-id` below Docker's root directory. It looks
// once, when the container's cgroup appears. The file is in the bundle and `mounts` is a link, so the file exists from the creation
// of the container until its removal.
import { mkdir, symlink } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import type { ContainerId } from '../../../model/index.ts';
import { errorCode } from '../../../os/index.ts';
import type { FileStep } from '../host/file-worker.ts';

/** Returns the step that writes the ID of a container's writable layer. That layer has no other ID than the container's. */
export function mountIdStep(bundle: string, id: ContainerId): FileStep {
  return { kind: 'file', path: join(bundle, 'mount-id'), text: id, mode: 0o644 };
}

/**
 * Links the place in which cAdvisor looks to the bundles. The link is relative, because cAdvisor mounts the node's files elsewhere.
 *
 * @param rootDirectory The `DockerRootDir` of `docker info`.
 * @param stateDirectory The engine's state directory.
 */
export async function linkMountIds(rootDirectory: string, stateDirectory: string): Promise<void> {
  const link = join(rootDirectory, 'image/overlay2/layerdb/mounts');
  await mkdir(dirname(link), { recursive: true, mode: 0o700 });
  try {
    await symlink(relative(dirname(link), join(stateDirectory, 'containers')), link);
  } catch (error) {
    if (errorCode(error) !== 'EEXIST') throw error;
  }
}
