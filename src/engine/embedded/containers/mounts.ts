import { normalize } from 'node:path';
import type { ContainerId } from '../../../model/index.ts';
import { makeHostDirectory, requireResponsivePath, statHostPath } from '../../../os/index.ts';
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

/** Reports whether a bind mount's source is a secret or config. Those files are in memory, so accessing them needs no process. */
export function isSecretFile({ secretsDirectory }: EngineContext, source: string): boolean {
  return secretsDirectory !== undefined && source === normalize(source) && source.startsWith(`${secretsDirectory}/`);
}

/** Returns the host paths of the mounts that may be on a file server. */
export function foreignSources(context: EngineContext, mounts: readonly ResolvedMount[]): string[] {
  return mounts.flatMap((mount) => (mount.kind === 'tmpfs' || isSecretFile(context, mount.source) ? [] : mount.source));
}

/**
 * Checks the sources of bind mounts and mounted volumes. runc and the archive helper would also block on a source that hangs, but for
 * longer and without naming it.
 *
 * @throws {RucheError} `path-unresponsive`, which is retryable.
 */
export async function requireResponsiveMounts(context: EngineContext, mounts: readonly ResolvedMount[]): Promise<void> {
  for (const source of foreignSources(context, mounts)) await requireResponsivePath(source);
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
      const exists = isSecretFile(context, source)
        ? await pathExists(source)
        : (await statHostPath(source)) !== undefined;
      if (!exists) {
        if (!request.createSource)
          throw embeddedError('container-mount-invalid', {
            type: 'bind',
            reason: `bind source path does not exist: ${source}`,
          });
        await makeHostDirectory(source);
      }
      const { createSource: _createSource, ...mount } = request;
      resolved.push({ ...mount, source });
    }
  }
}
