import { createDockerProxy } from '../../../api/docker/proxy/index.ts';
import type { ApiEvent, EngineInfo } from '../../../api/index.ts';
import { type Clock, sleep } from '../../../base/index.ts';
import {
  DockerEngine,
  DriverPlugin,
  EngineConnection,
  jsonLines,
  parseEngineAddress,
  timeoutError,
} from '../../../engine/docker/index.ts';
import { Launcher } from '../../../engine/embedded/index.ts';
import type { ResolveBindSource } from '../../../engine/index.ts';
import { copyLogBeforeRemoval, NodeTaskLogs } from '../../../engine/task-logs/index.ts';
import { dockerVolumeEngine } from '../../../volumes/index.ts';
import type { EngineContext } from '../../context.ts';
import { dockerSocketUsers } from '../api-socket/socket-users.ts';
import { buildLimits } from '../build-limits.ts';
import { openAccessLogs, openLogArchive } from '../log-archive.ts';
import type { HostEngine } from '../node-engine.ts';
import type { CommandRunner } from '../node-networks.ts';
import { overlayUnsupportedReason } from '../overlay-support.ts';
import { ownerName } from '../owner-name.ts';
import { dockerNetworks } from './docker-networks.ts';
import { EngineInfoCache } from './engine-info.ts';
import { relayedNetworks } from './relayed-networks.ts';
import { ResolverFiles } from './resolver-files.ts';

/** Timeout for the engine's first response when the daemon starts. */
const CONNECT_TIMEOUT_MS = 15_000;
/** An info request is abandoned after this long so that it can be retried. Callers get cached info much earlier. */
const INFO_TIMEOUT_MS = 15_000;
/** Delay before reconnecting to the engine's event stream. */
const RETRY_MS = 1_000;

/** Connects to a Docker Engine. Rejects an engine that is too old or is itself in swarm mode. */
export async function openDocker(context: EngineContext, resolveBindSource: ResolveBindSource): Promise<HostEngine> {
  const { configuration, clock, log } = context;
  const address = parseEngineAddress(`unix://${configuration.dockerSocket}`);
  const owner = ownerName(configuration.stateDirectory);
  const reason = overlayUnsupportedReason();
  if (reason !== undefined)
    log.warn({ reason }, 'overlay networks are unavailable, and published ports will not preserve client IP addresses');
  // Listen first. An engine that starts at the same time waits up to 30 s for its network drivers before it serves any
  // request.
  const socket = `${configuration.runDirectory}/${owner}-driver.sock`;
  const driver = reason === undefined ? { plugin: new DriverPlugin({ name: owner, socket }) } : { reason };
  await driver.plugin?.listen();
  const connecting = DockerEngine.connect(new EngineConnection(address), AbortSignal.timeout(CONNECT_TIMEOUT_MS));
  const engine = await connecting.catch(async (error) => {
    await driver.plugin?.close();
    await driver.plugin?.remove();
    throw error;
  });
  engine.useBindSources(resolveBindSource);
  // Use separate connections so that streaming API clients cannot starve the agent or the event stream.
  const clientConnection = new EngineConnection(address);
  const daemonConnection = new EngineConnection(address);
  const closing = new AbortController();
  const fetchInfo = async (signal: AbortSignal, timeoutMs: number): Promise<EngineInfo> => {
    const call = { method: 'GET', path: '/info', timeoutMs, signal } as const;
    try {
      return (await daemonConnection.call(call)) as EngineInfo; // The Engine API defines this shape.
    } catch (error) {
      // The engine may come back with a different version.
      daemonConnection.invalidateVersions();
      throw error;
    }
  };
  const initialInfo = await fetchInfo(closing.signal, CONNECT_TIMEOUT_MS);
  const infoCache = new EngineInfoCache(initialInfo, {
    clock,
    fetchInfo: () => fetchInfo(closing.signal, INFO_TIMEOUT_MS),
    timeoutError: (timeoutMs) =>
      timeoutError({ address: daemonConnection.address, method: 'GET', path: '/info', timeoutMs }),
  });
  const launcher = new Launcher(`${configuration.runDirectory}/launcher`);
  await launcher.killStale();
  const run: CommandRunner = (...program) => launcher.run(...program);
  const { runDirectory, stateDirectory, publishAddresses, metadataAddresses } = configuration;
  const common = { engine, owner, runDirectory, stateDirectory, publishAddresses, metadataAddresses, clock, log };
  const networks =
    driver.plugin === undefined
      ? relayedNetworks({ ...common, reason: driver.reason })
      : await dockerNetworks({ ...common, connection: daemonConnection, plugin: driver.plugin, run });
  const archive = await openLogArchive(context);
  const accessLogs = await openAccessLogs(context);
  const resolverFiles = new ResolverFiles(`${stateDirectory}/resolvers`);
  const warnOfResolverFile = (error: unknown) => log.warn({ error }, 'failed to remove the resolv.conf of a container');
  await listContainerNames(daemonConnection, closing.signal)
    .then((names) => resolverFiles.keepOnly(names))
    .catch(warnOfResolverFile);
  engine.beforeCreation((name, create, endpoints) => resolverFiles.mount(name, create, endpoints));
  engine.beforeRemoval(async (id, signal) => {
    if (configuration.logRetentionBytes !== 0)
      await copyLogBeforeRemoval({ engine, archive, clock }, id, signal).catch((error: unknown) => {
        // The removal is aborted too, so it is repeated later.
        if (!signal.aborted) archive.reportFailure(error);
      });
    await engine
      .inspectContainer(id, signal)
      .then((container) => container && resolverFiles.remove(container.Name))
      .catch(warnOfResolverFile);
  });
  return {
    engine,
    taskLogs: new NodeTaskLogs({
      engine,
      archive,
      access: accessLogs,
      clock,
      dockerSocket: configuration.dockerSocket,
    }),
    archives: engine,
    imageLookup: engine,
    layers: engine,
    verifyLogin: (authConfig, signal) => engine.verifyLogin(authConfig, signal),
    storage: {
      directories: typeof initialInfo.DockerRootDir === 'string' ? [initialInfo.DockerRootDir] : [],
      tagsOf: (id, signal) => engine.imageTags(id, signal),
      removeImage: (reference, signal) => engine.removeImage(reference, signal),
      listImages: (signal) => engine.listImages(signal),
      removeBuiltImage: (reference, signal) => engine.removeImage(reference, signal, { prunesParents: true }),
    },
    apiBackend: createDockerProxy(clientConnection, {
      nameServerFor: networks.nameServerFor,
      resolveBindSource,
      buildMemoryBytes: (await buildLimits(configuration)).memoryBytes,
    }),
    info: {
      info: (signal) => infoCache.current(signal),
      watchEvents: (listener) => {
        const stop = new AbortController();
        const signal = AbortSignal.any([stop.signal, closing.signal]);
        const onError = (error: unknown) => log.debug({ error }, 'engine event stream interrupted');
        void watchEngineEvents(daemonConnection, { clock, signal, listener, onError });
        return () => stop.abort();
      },
    },
    components: [{ Name: 'Docker Engine', Version: String(initialInfo.ServerVersion ?? '') }],
    network: networks.network,
    socketUsers: dockerSocketUsers(engine, daemonConnection),
    volumes: dockerVolumeEngine(daemonConnection),
    useAttachments: networks.useAttachments,
    onNoSwarm: networks.onNoSwarm,
    close: async () => {
      closing.abort();
      await networks.close();
      await archive.close();
      await accessLogs.close();
      await launcher.close();
      await Promise.all([engine.close(), clientConnection.close(), daemonConnection.close()]);
    },
  };
}

async function listContainerNames(connection: EngineConnection, signal: AbortSignal): Promise<string[]> {
  const call = { method: 'GET', path: '/containers/json', query: { all: '1' }, timeoutMs: INFO_TIMEOUT_MS } as const;
  // The Engine API defines this shape.
  const containers = (await connection.call({ ...call, signal })) as ReadonlyArray<{ readonly Names: string[] | null }>;
  return containers.flatMap(({ Names }) => Names ?? []);
}

interface WatchEventsOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly listener: (event: ApiEvent) => void;
  readonly onError: (error: unknown) => void;
}

/** Forwards the engine's events to the listener until the signal aborts. Reconnects when the engine restarts. */
async function watchEngineEvents(
  connection: EngineConnection,
  { clock, signal, listener, onError }: WatchEventsOptions,
): Promise<void> {
  while (!signal.aborted) {
    try {
      const call = { method: 'GET', path: '/events', timeoutMs: INFO_TIMEOUT_MS, signal } as const;
      const { body } = await connection.open(call);
      const source = { address: connection.address, what: 'GET /events' };
      for await (const event of jsonLines(source, body)) listener(event as unknown as ApiEvent); // The Engine API defines this shape.
    } catch (error) {
      if (!signal.aborted) onError(error);
    }
    await sleep(clock, RETRY_MS, signal);
  }
}
