import { createHash } from 'node:crypto';
import { join, resolve as resolvePath } from 'node:path';
import { createEmbeddedBackend } from '../../../api/engine/index.ts';
import type { ApiEvent } from '../../../api/index.ts';
import {
  type ImageEvent,
  type Images,
  openImages,
  proxyFromEnvironment,
} from '../../../engine/embedded/images/index.ts';
import { createEmbeddedEngine, type EmbeddedEngine } from '../../../engine/embedded/index.ts';
import type { ImageArchives } from '../../../engine/index.ts';
import { NodeBridges } from '../../../network/index.ts';
import type { EngineContext, NodeConfig } from '../../context.ts';
import type { NodeEngine } from '../node-engine.ts';
import { openTunnelKeys, type RunShort, reached } from '../node-networks.ts';
import { lackOfNetworks } from '../relayed-networks.ts';
import { ConfigNetworks } from './config-networks.ts';
import { embeddedInfo } from './engine-info.ts';
import { localImages } from './local-images.ts';
import { taskNamespaces } from './task-namespaces.ts';

/** Opens the embedded engine over the daemon's directories: what earlier daemons left is adopted before this resolves. */
export async function openEmbedded(context: EngineContext): Promise<NodeEngine> {
  const { configuration, clock, random, log, version } = context;
  const { stateDirectory, sharedImages, insecureRegistries, registryMirrors } = configuration;
  const watchers = new Set<(event: ApiEvent) => void>();
  // The engine needs its images to open, and they need to know what runs: the first question comes after both are there.
  const opened: { engine?: EmbeddedEngine } = {};
  const images = await openImages({
    ...(sharedImages === ''
      ? { directory: join(stateDirectory, 'images') }
      : { directory: sharedImages, sharedAs: ownerOf(stateDirectory) }),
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
    apiSocket: resolvePath(configuration.socket),
    cgroupParent: ownerOf(stateDirectory),
    bootIdFile: configuration.bootIdFile,
  });
  opened.engine = engine;
  await images.collectGarbage();
  const owner = ownerOf(stateDirectory);
  const run: RunShort = (...program) => engine.runProgram(...program);
  const { runDirectory, publishAddresses } = configuration;
  const namespaces = { run, owner, runDirectory, publishAddresses, clock, log };
  const lack = lackOfNetworks();
  if (lack !== undefined)
    log.warn(
      { why: lack },
      'no overlay networks, published ports hide their clients, and tasks reach nothing beyond this node',
    );
  const tunnelKeys = lack === undefined ? await openTunnelKeys(namespaces) : undefined;
  const configNetworks = await ConfigNetworks.open(join(stateDirectory, 'config-networks.json'));
  const bridges = await NodeBridges.open(join(stateDirectory, 'bridges.json'), {
    settingsOf: (name) => configNetworks.settingsOf(name),
    reached,
    log,
  });
  return {
    engine,
    archives: archivesOf(images),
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
    network: taskNamespaces({ ...namespaces, engine, lack, tunnelKeys, configNetworks, bridges }),
    close: async () => {
      await engine.close();
      await images.close();
    },
  };
}

function archivesOf(images: Images): ImageArchives {
  return {
    async *saveImage(reference, signal) {
      yield* images.save([reference], signal);
    },
    loadImages: async (archive, signal) => {
      await images.load(buffersOf(archive), { signal });
    },
  };
}

async function* buffersOf(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  for await (const { buffer, byteOffset, byteLength } of pieces) yield Buffer.from(buffer, byteOffset, byteLength);
}

/** Names what a daemon makes: those with different state directories on one machine keep their groups and namespaces apart. */
export function ownerOf(stateDirectory: string): string {
  if (stateDirectory === '/var/lib/ruche') return 'ruche';
  return `ruche-${createHash('sha256').update(stateDirectory).digest('hex').slice(0, 12)}`;
}

/**
 * What of the run directory is the engine's own. An engine ends what runs below it that it does not know: one directory for all
 * would make the containers of another state directory strays.
 */
export function engineRunDirectory(directories: Pick<NodeConfig, 'stateDirectory' | 'runDirectory'>): string {
  const { stateDirectory, runDirectory } = directories;
  return join(runDirectory, ownerOf(stateDirectory).replace('ruche', 'engine'));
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
