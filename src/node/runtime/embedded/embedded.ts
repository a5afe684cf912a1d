import { join } from 'node:path';
import { createEmbeddedBackend } from '../../../api/docker/engine/index.ts';
import { type ApiEvent, engineVersion, serverVersion } from '../../../api/index.ts';
import { wallTime } from '../../../base/index.ts';
import { toBuffers } from '../../../distribution/index.ts';
import {
  type ClusterImages,
  createEmbeddedEngine,
  type EmbeddedEngine,
  linkMountIds,
  stopForHostShutdown,
} from '../../../engine/embedded/index.ts';
import { type ImageArchives, type ImageLookup, type ResolveBindSource, toTaggedImage } from '../../../engine/index.ts';
import { NodeTaskLogs } from '../../../engine/task-logs/index.ts';
import { type ImageEvent, type Images, openImages } from '../../../images/index.ts';
import { type ReclaimSpace, readBoot } from '../../../os/index.ts';
import { embeddedVolumeEngine, removePooledData, type VolumePool } from '../../../volumes/index.ts';
import type { EngineContext, NodeConfig } from '../../context.ts';
import { embeddedSocketUsers } from '../api-socket/socket-users.ts';
import { buildLimits } from '../build-limits.ts';
import { localContainers } from '../container-ports.ts';
import { openAccessLogs, openLogArchive } from '../log-archive.ts';
import type { HostEngine } from '../node-engine.ts';
import { ownerName } from '../owner-name.ts';
import { registrySettings } from '../registry-settings.ts';
import { embeddedInfo } from './engine-info.ts';
import { localImages } from './local-images.ts';
import { type EmbeddedNetworking, openNetworking } from './networking.ts';

/** Opens the embedded engine and adopts the containers that an earlier daemon left. */
export async function openEmbedded(
  context: EngineContext & {
    readonly pool: VolumePool;
    readonly reclaimSpace: ReclaimSpace;
    /** Returns undefined outside a swarm. */
    readonly clusterImages: () => ClusterImages | undefined;
  },
  resolveBindSource: ResolveBindSource,
): Promise<HostEngine> {
  const { configuration, clock, random, log } = context;
  const version = serverVersion(context.version);
  const { stateDirectory, sharedImages } = configuration;
  const watchers = new Set<(event: ApiEvent) => void>();
  const publish = (event: ApiEvent) => {
    for (const watcher of watchers) watcher(event);
  };
  // The engine needs the image store to open, and the image store queries the engine for running containers. The first
  // query happens after both exist.
  const opened: { engine?: EmbeddedEngine } = {};
  const images = await openImages({
    ...(sharedImages === ''
      ? { directory: join(stateDirectory, 'images'), bootIdFile: configuration.bootIdFile }
      : { directory: sharedImages, sharedAs: ownerName(stateDirectory) }),
    registries: registrySettings(configuration),
    clock,
    log,
    isRunning: (container) => opened.engine?.isContainerRunning(container) ?? true,
    onEvent: (event) => publish(imageMessage(event, wallTime(clock))),
  });
  const networking = Promise.withResolvers<EmbeddedNetworking>();
  const archive = await openLogArchive(context);
  const accessLogs = await openAccessLogs(context);
  const engine = await createEmbeddedEngine({
    stateDirectory: join(stateDirectory, 'engine'),
    runDirectory: engineRunDirectory(configuration),
    removeLinkedData: (directory) => removePooledData(context.pool, directory),
    secretsDirectory: secretsDirectory(configuration),
    images,
    clock,
    random,
    log,
    version: engineVersion(context.version),
    labels: configuration.labels,
    taskRuntime: configuration.taskRuntime,
    logDefaults: { driver: configuration.logDriver, options: configuration.logOptions },
    logArchive: archive,
    resolveBindSource,
    cgroupParent: ownerName(stateDirectory),
    bootIdFile: configuration.bootIdFile,
    openNetworking: async (recovered) => {
      networking.resolve(await openNetworking(context, recovered, ownerName(stateDirectory), publish));
      return (await networking.promise).containers;
    },
  });
  opened.engine = engine;
  // A node with a full disk must still start.
  await linkMountIds(stateDirectory, join(stateDirectory, 'engine')).catch((cause: unknown) =>
    log.warn({ cause }, 'failed to create the directory in which cAdvisor looks for containers'),
  );
  await images.collectGarbage();
  const builder = await engine.openBuilder(
    images,
    join(stateDirectory, 'build'),
    await buildLimits(configuration),
    context.reclaimSpace,
  );
  const { network, containers, configNetworks } = await networking.promise;
  const closing = new AbortController();
  const syncingLayers = images.syncLayersPeriodically(closing.signal);
  return {
    engine,
    archives: imageArchives(images),
    imageLookup: imageLookup(images),
    layers: {
      existingLayers: async (diffIds) => new Set(diffIds.filter((diffId) => images.hasLayer(diffId))),
      saveLayers: (id, isOmitted, signal) => images.saveLayers(id, isOmitted, signal),
      store: images,
    },
    verifyLogin: async (authConfig, signal) => void (await images.login(authConfig, signal)),
    storage: {
      directories: [sharedImages === '' ? join(stateDirectory, 'images') : sharedImages],
      tagsOf: async (id) => images.inspect(id).RepoTags,
      removeImage: async (reference) => void (await images.remove(reference)),
      listImages: async () => images.list(),
      removeBuiltImage: async (reference) => void (await images.remove(reference)),
      builder,
    },
    apiBackend: createEmbeddedBackend(
      engine,
      localImages(images, builder, engine, context.clusterImages),
      {
        configNetworks,
        bridges: containers,
      },
      localContainers(engine),
    ),
    info: {
      info: () => embeddedInfo({ engine, images, configuration, version, now: wallTime(clock) }),
      watchEvents: (listener) => {
        watchers.add(listener);
        const cancel = engine.subscribe(listener);
        return () => {
          watchers.delete(listener);
          cancel();
        };
      },
    },
    logCounters: engine.logCounters,
    taskLogs: new NodeTaskLogs({ engine, archive, access: accessLogs, clock }),
    components: engine.components,
    socketUsers: embeddedSocketUsers(engine),
    volumes: embeddedVolumeEngine(engine),
    network,
    checkRuntime: (timeoutMs) => engine.checkRuntime(timeoutMs),
    useAttachments: (port) => containers.useAttachments(port),
    onNoSwarm: () => containers.onNoSwarm(),
    close: async () => {
      closing.abort();
      await syncingLayers;
      await builder.close();
      // Network commands run through the engine's launcher.
      await containers.close();
      await engine.close();
      await archive.close();
      await accessLogs.close();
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

function imageLookup(images: Images): ImageLookup {
  return {
    describeTag: async (reference) => {
      const image = images.describeName(reference);
      if (image === undefined) return undefined;
      const { id: Id, repoDigests: RepoDigests, architecture: Architecture, created: Created = '' } = image;
      // The image's own tag time also advances when it gets another name, and it does not count pulls.
      const LastTagTime = image.namedAt ?? image.taggedAt ?? '';
      return toTaggedImage({ Id, RepoDigests, Architecture, Created, Metadata: { LastTagTime } });
    },
    registryDigest: async (reference, credentials, signal) => {
      const options = { ...(credentials && { auth: credentials.RegistryAuth }), signal };
      return await images.registryDigest(reference, options);
    },
  };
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

/** Stops the containers of the embedded engine when the host shuts down. The daemon must have exited. */
export async function stopEmbeddedContainers({
  stateDirectory,
  bootIdFile,
}: Pick<NodeConfig, 'stateDirectory' | 'bootIdFile'>): Promise<void> {
  await stopForHostShutdown(join(stateDirectory, 'engine'), (await readBoot(bootIdFile)).id);
}

/** Returns the directory in which the agent writes the files of secrets and configs. */
export function secretsDirectory(directories: Pick<NodeConfig, 'stateDirectory' | 'runDirectory'>): string {
  return join(directories.runDirectory, `${ownerName(directories.stateDirectory)}-secrets`);
}
