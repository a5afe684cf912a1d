import { join } from 'node:path';
import { RucheError } from '../../../base/index.ts';
import { type JailMount, runOnExit, TOOL_ENVIRONMENT } from '../../../os/index.ts';
import type { Container } from '../containers/container.ts';
import { runtimeOf } from '../containers/runtime-choice.ts';
import { pauseContainer, unpauseContainer } from '../containers/stop.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import { toRawName } from '../rootfs/descriptors.ts';
import { INIT_FILES } from '../rootfs/init-files.ts';
import { imageMount } from '../rootfs/overlay.ts';
import { STAGED_LAYERS } from '../user-namespace/stage.ts';
import { dataOf } from './copy.ts';
import type { LayerRoots } from './helper/protocol.ts';
import { openRoot } from './root.ts';
import { acquire, runArchiveHelper } from './run-helper.ts';

const LAYER_ROOTS: LayerRoots = { image: '/image', writable: '/writable' };

/**
 * Streams what a container has changed in its own files, without its mounts. `list` is the response body of
 * `GET /containers/{id}/changes`, and `layer` is a layer archive.
 *
 * @param mountPoints Resolved paths that are no change if they are empty. The same goes for the parents that were created for them.
 * @throws {RucheError} `container-removed-meanwhile` after the last chunk, because the removal may have hidden changes.
 */
export async function* readChanges(
  context: EngineContext,
  container: Container,
  format: 'list' | 'layer',
  signal: AbortSignal,
  mountPoints: readonly string[] = [],
): AsyncGenerator<Uint8Array> {
  await using root = await openRoot(context, container, 'bare');
  const { bundle, record } = container;
  // A helper in the container's user namespace needs the idmapped layers to compare owners.
  const isStaged = root.jail.userNamespaceFd !== undefined;
  const workingDirectory = isStaged ? STAGED_LAYERS : bundle;
  const upper = join(workingDirectory, isStaged ? 'bundle/upper' : 'upper');
  const mounts: JailMount[] = [
    ...root.jail.mounts,
    imageMount(workingDirectory, record.image.layers.length, LAYER_ROOTS.image),
    { kind: 'bind', source: upper, target: LAYER_ROOTS.writable, readOnly: true },
  ];
  const confined = { ...root, jail: { ...root.jail, mounts, workingDirectory } };
  const ignored = record.isBuildStep ? [] : INIT_FILES;
  const roots = { ...LAYER_ROOTS, mountPoints: mountPoints.map(toRawName), ignored };
  yield* dataOf(runArchiveHelper(confined, { kind: 'changes', format, roots }, { signal }));
  if (container.isRemoved || container.record.state.kind === 'removing')
    throw embeddedError('container-removed-meanwhile', { name: record.name });
}

/** Streams a container's changes as a layer archive. A running container is paused from the first read to the last. */
export async function* readLayerPaused(
  context: EngineContext,
  container: Container,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  // Otherwise, the first of two commits would resume the container while the second one is still reading.
  const unlock = await acquire(container.commitLock, signal);
  let hasPaused = false;
  let cancelGuard: (() => void) | undefined;
  try {
    if (container.isRunning && !container.isPaused)
      cancelGuard = await runOnExit(
        runtimeOf(context, container.record).resumeCommand(container.record.id),
        TOOL_ENVIRONMENT,
      );
    hasPaused = await succeeds(pauseContainer(context, container), [
      'container-not-running',
      'container-already-paused',
    ]);
    yield* readChanges(context, container, 'layer', signal);
  } finally {
    // A user may have resumed or killed the container meanwhile.
    const resumed = hasPaused ? succeeds(unpauseContainer(context, container), ['container-not-paused']) : undefined;
    await Promise.resolve(resumed).finally(() => {
      cancelGuard?.();
      unlock();
    });
  }
}

/** Resolves with false if the operation fails with one of the expected error codes. */
async function succeeds(operation: Promise<void>, expectedCodes: readonly RucheError['code'][]): Promise<boolean> {
  try {
    await operation;
    return true;
  } catch (cause) {
    if (cause instanceof RucheError && expectedCodes.includes(cause.code)) return false;
    throw cause;
  }
}
