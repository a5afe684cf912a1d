import { mkdir, stat } from 'node:fs/promises';
import type { ContainerId } from '../../../model/index.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import { isThere } from '../host/path-exists.ts';
import { lookUp } from '../rootfs/union.ts';
import type { MountRequest } from '../spec/mounts.ts';
import type { ResolvedMount } from '../volumes/volume-record.ts';

export interface MountPlace {
  readonly container: ContainerId;
  readonly bundle: string;
  readonly layers: readonly string[];
}

async function resolveVolume(
  context: EngineContext,
  request: MountRequest & { readonly kind: 'volume' },
  place: MountPlace,
): Promise<ResolvedMount> {
  const { container, bundle, layers } = place;
  const { volumes } = context;
  const { name: volumeName, path: source } = await volumes.claim(request, container);
  const content = request.copy ? await lookUp(layers, request.target) : undefined;
  if (content?.kind === 'directory')
    await volumes.fill(volumeName, container, { bundle, layerCount: layers.length, path: content.path });
  return {
    kind: 'volume',
    source,
    target: request.target,
    readOnly: request.readOnly,
    shallowReadOnly: false,
    recursive: true,
    propagation: 'rprivate',
    volumeName,
  };
}

/** Finds or makes what a container mounts, adding each to `resolved` at once so that a failure can be undone. Volumes are filled one after the other: they share the bundle's mount point. */
export async function resolveMounts(
  context: EngineContext,
  requests: readonly MountRequest[],
  place: MountPlace,
  resolved: ResolvedMount[],
): Promise<void> {
  for (const request of requests) {
    if (request.kind === 'volume') resolved.push(await resolveVolume(context, request, place));
    else if (request.kind === 'tmpfs') resolved.push(request);
    else {
      const source = await socketFor(request.source, context.apiSocket);
      if (!(await isThere(source))) {
        if (!request.createSource)
          throw embeddedError('container-mount-invalid', {
            type: 'bind',
            why: `bind source path does not exist: ${source}`,
          });
        await mkdir(source, { recursive: true });
      }
      const { createSource: _made, ...mount } = request;
      resolved.push({ ...mount, source });
    }
  }
}

/** Where visualizers, proxies and the like are told to mount the API from. */
const DOCKER_SOCKETS = ['/var/run/docker.sock', '/run/docker.sock'];

/** What a bind of `source` mounts: ours in the place of Docker's socket, unless a Docker Engine of the machine has that. */
export async function socketFor(
  source: string,
  apiSocket: string | undefined,
  places: readonly string[] = DOCKER_SOCKETS,
): Promise<string> {
  if (apiSocket === undefined || !places.includes(source) || (await isSocket(source))) return source;
  return apiSocket;
}

/** A directory there is what a mount of a missing socket has left. */
async function isSocket(path: string): Promise<boolean> {
  try {
    return (await stat(path)).isSocket();
  } catch (cause) {
    if (cause instanceof Error && 'code' in cause && cause.code === 'ENOENT') return false;
    throw cause;
  }
}
