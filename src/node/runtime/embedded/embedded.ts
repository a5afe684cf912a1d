import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { createEmbeddedBackend } from '../../../api/engine/index.ts';
import type { ApiEvent } from '../../../api/index.ts';
import {
  type ImageEvent,
  type Images,
  openImages,
  proxyFromEnvironment,
} from '../../../engine/embedded/images/index.ts';
import { createEmbeddedEngine, type EmbeddedEngine } from '../../../engine/embedded/index.ts';
import type { ImageArchives, ResolveBindSource } from '../../../engine/index.ts';
import { NodeBridges } from '../../../network/index.ts';
import type { EngineContext, NodeConfig } from '../../context.ts';
import { embeddedSocketUsers } from '../api-socket/socket-users.ts';
import type { HostEngine } from '../node-engine.ts';
import { type CommandRunner, hostRoutes, openTunnelKeys } from '../node-networks.ts';
import { overlayUnsupportedReason } from '../relayed-networks.ts';
import { ConfigNetworks } from './config-networks.ts';
import { embeddedInfo } from './engine-info.ts';
import { localImages } from './local-images.ts';
import { taskNamespaces } from './task-namespaces.ts';

/** Opens the embedded engine and adopts the containers that an earlier daemon left. */
export async function openEmbedded(context: EngineContext, resolveBindSource: ResolveBindSource): Promise<HostEngine> {
  const { configuration, clock, random, log, version } = context;
  const { stateDirectory, sharedImages, insecureRegistries, registryMirrors } = configuration;
  const watchers = new Set<(event: ApiEvent) => void>();
  // The engine needs the image store to open, and the image store queries the engine for running containers. The first
  // query happens after both exist.
  const opened: { engine?: EmbeddedEngine } = {};
  const images = await openImages({
    ...(sharedImages === ''
      ? { directory: join(stateDirectory, 'images') }
      : { directory: sharedImages, sharedAs: ownerName(stateDirectory) }),
    registries: {
      insecureRegistries,
      mirrors: registryMirrors,
      certificatesDirectory: '/etc/ruche/certs.d',
      proxy: proxyFromEnvironment(process.env),
    },
    clock,
    log,
    isRunning: (container) => opened.engine?.isContainerRunning(container) ?? true,
    onEvent: (event) => {
      for (const watcher of watchers) watcher(imageMessage(event, clock.now()));
    },
  });
  const engine = await createEmbeddedEngine({
    stateDirectory: join(stateDirectory, 'engine'),
    runDirectory: engineRunDirectory(configuration),
    images,
    clock,
    random,
    log,
    version,
    labels: configuration.labels,
    resolveBindSource,
    cgroupParent: ownerName(stateDirectory),
    bootIdFile: configuration.bootIdFile,
  });
  opened.engine = engine;
  await images.collectGarbage();
  const owner = ownerName(stateDirectory);
  const run: CommandRunner = (...program) => engine.runProgram(...program);
  const { runDirectory, publishAddresses } = configuration;
  const namespaces = { run, owner, runDirectory, publishAddresses, clock, log };
  const unsupportedReason = overlayUnsupportedReason();
  if (unsupportedReason !== undefined)
    log.warn(
      { reason: unsupportedReason },
      'overlay networks are unavailable, published ports will not preserve client IP addresses, and tasks cannot reach other hosts',
    );
  const tunnelKeys = unsupportedReason === undefined ? await openTunnelKeys(namespaces) : undefined;
  const configNetworks = await ConfigNetworks.open(join(stateDirectory, 'config-networks.json'));
  const bridges = await NodeBridges.open(join(stateDirectory, 'bridges.json'), {
    settingsOf: (name) => configNetworks.settingsOf(name),
    hostRoutes,
    log,
  });
  return {
    engine,
    archives: imageArchives(images),
    storage: {
      directories: [sharedImages === '' ? join(stateDirectory, 'images') : sharedImages],
      tagsOf: async (id) => images.inspect(id).RepoTags,
      removeImage: async (reference) => void (await images.remove(reference)),
    },
    apiBackend: createEmbeddedBackend(engine, localImages(images), configNetworks),
    info: {
      info: () => embeddedInfo({ engine, images, configuration, version, now: clock.now() }),
      watchEvents: (listener) => {
        watchers.add(listener);
        const cancel = engine.subscribe(listener);
        return () => {
          watchers.delete(listener);
          cancel();
        };
      },
    },
    components: engine.components,
    socketUsers: embeddedSocketUsers(engine),
    network: taskNamespaces({ ...namespaces, engine, unsupportedReason, tunnelKeys, configNetworks, bridges }),
    close: async () => {
      await engine.close();
      await images.close();
    },
  };
}

function imageArchives(images: Images): ImageArchives {
  return {
    async *saveImage(reference, signal) {
      yield* images.save([reference], signal);
    },
    loadImages: async (archive, signal) => {
      await images.load(toBuffers(archive), { signal });
    },
  };
}

async function* toBuffers(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  for await (const { buffer, byteOffset, byteLength } of chunks) yield Buffer.from(buffer, byteOffset, byteLength);
}

/** Returns the prefix for a daemon's cgroups, namespaces and other host resources. It is unique per state directory. */
export function ownerName(stateDirectory: string): string {
  if (stateDirectory === '/var/lib/ruche') return 'ruche';
  return `ruche-${createHash('sha256').update(stateDirectory).digest('hex').slice(0, 12)}`;
}

/**
 * Returns the engine's subdirectory of the run directory. An engine kills unknown containers under its directory, so a
 * shared directory would make it kill the containers of other daemons.
 */
export function engineRunDirectory(directories: Pick<NodeConfig, 'stateDirectory' | 'runDirectory'>): string {
  const { stateDirectory, runDirectory } = directories;
  return join(runDirectory, ownerName(stateDirectory).replace('ruche', 'engine'));
}

function imageMessage({ action, actor, name }: ImageEvent, now: number): ApiEvent {
  return {
    Type: 'image',
    Action: action,
    Actor: { ID: actor, Attributes: { name } },
    scope: 'local',
    time: Math.floor(now / 1000),
    timeNano: BigInt(now) * 1_000_000n,
    status: action,
    id: actor,
  };
}
