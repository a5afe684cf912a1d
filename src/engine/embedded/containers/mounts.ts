import { mkdir } from 'node:fs/promises';
import type { ContainerId } from '../../../model/index.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import { pathExists } from '../host/path-exists.ts';
import { resolveInLayers } from '../rootfs/union.ts';
import type { MountRequest } from '../spec/mounts.ts';
import type { ResolvedMount } from '../volumes/volume-record.ts';

export interface MountOwner {
  readonly container: ContainerId;
  readonly bundle: string;
  readonly layers: readonly string[];
}

/**
 * Returns the volumes and bind mounts of other containers.
 *
 * @param volumesFrom The values of `--volumes-from`, each `CONTAINER[:ro|:rw]`. A read-only mount stays read-only.
 * @throws {RucheError} If a container or a mode is unknown.
 */
export function inheritedMounts(context: EngineContext, volumesFrom: readonly string[]): MountRequest[] {
  return volumesFrom.flatMap((entry) => {
    const [container = '', mode = 'rw'] = entry.split(':');
    if (mode !== 'ro' && mode !== 'rw')
      throw embeddedError('container-option-invalid', {
        reason: `invalid mode for --volumes-from: ${mode}; use ro or rw`,
      });
    return context.containers.require(container).record.mounts.flatMap((mount): MountRequest[] => {
      if (mount.kind === 'tmpfs') return [];
      const { volumeName: name, target } = mount;
      const readOnly = mount.readOnly || mode === 'ro';
      if (name === undefined) return [{ ...mount, kind: 'bind', readOnly, createSource: false }];
      return [{ kind: 'volume', name, target, readOnly, copy: false, labels: {}, options: {} }];
    });
  });
}

async function resolveVolume(
  context: EngineContext,
  request: MountRequest & { readonly kind: 'volume' },
  owner: MountOwner,
): Promise<ResolvedMount> {
  const { container, bundle, layers } = owner;
  const { volumes } = context;
  const { name: volumeName, path: source, driver } = await volumes.claim(request, container);
  await using content = request.copy ? await resolveInLayers(layers, request.target) : undefined;
  if (content?.stats.isDirectory())
    await volumes.populate(volumeName, container, { bundle, layerCount: layers.length, path: content.path });
  return {
    kind: 'volume',
    source,
    target: request.target,
    readOnly: request.readOnly,
    shallowReadOnly: false,
    recursive: true,
    propagation: 'rprivate',
    volumeName,
    ...(driver !== undefined && { driver }),
  };
}

/**
 * Resolves a container's mounts, creating sources where needed.
 *
 * Each mount is appended to `resolved` immediately, so that a failure can be rolled back. Volumes are populated
 * sequentially because they share the bundle's mount point.
 */
export async function resolveMounts(
  context: EngineContext,
  requests: readonly MountRequest[],
  owner: MountOwner,
  resolved: ResolvedMount[],
): Promise<void> {
  for (const request of requests) {
    if (request.kind === 'volume') resolved.push(await resolveVolume(context, request, owner));
    else if (request.kind === 'tmpfs') resolved.push(request);
    else {
      const source = (await context.resolveBindSource?.(request.source)) ?? request.source;
      if (!(await pathExists(source))) {
        if (!request.createSource)
          throw embeddedError('container-mount-invalid', {
            type: 'bind',
            reason: `bind source path does not exist: ${source}`,
          });
        await mkdir(source, { recursive: true });
      }
      const { createSource: _createSource, ...mount } = request;
      resolved.push({ ...mount, source });
    }
  }
}
