import { existsSync } from 'node:fs';
import { realpath } from 'node:fs/promises';
import { release } from 'node:os';
import { join } from 'node:path';
import {
  type ApiListener,
  checkListener,
  createApi,
  type EngineInfoPort,
  type ImagesPort,
  socketGroupId,
} from '../api/index.ts';
import { runCredentialHelper } from '../distribution/index.ts';
import { AuditLog } from '../history/index.ts';
import {
  acmePort,
  backupPort,
  ContainerApiSocket,
  clusterRestorePort,
  createNotifier,
  ensureDirectory,
  localContainers,
  locateHostPath,
  lockState,
  type NodeEngine,
  type NodeVolumes,
  openDocker,
  openEmbedded,
  openNodeVolumes,
  openVolumePool,
  ownerName,
  requireSameEngine,
  requireSupportedLevel,
  SpaceRequests,
  SwarmNode,
  splitAddressOrPort,
} from '../node/index.ts';
import { reclaimMemory } from '../os/index.ts';
import type { Configuration } from './configuration.ts';
import { daemonError } from './errors.ts';
import { apiListeners } from './listeners.ts';
import { createLog, type Log } from './log.ts';
import { Metrics } from './metrics/metrics.ts';
import { MetricsServer } from './metrics/server.ts';
import { exitOnFatal, isHostShuttingDown, isRoot, notifyReady, Shutdown, waitForSignal } from './process.ts';
import { systemEnvironment } from './system.ts';

export interface RunOptions {
  readonly version: string;
}

/** Runs the daemon until it receives SIGTERM or SIGINT. Containers keep running after it exits. */
export async function runDaemon(configuration: Configuration, options: RunOptions): Promise<void> {
  if (!isRoot && configuration.engine !== 'docker') throw daemonError('not-root');
  const log = createLog(configuration.logLevel);
  const shutdown = new Shutdown(log);
  const signaled = waitForSignal(log);
  try {
    const { swarm, volumes } = await start(configuration, options, log, shutdown);
    await signaled;
    if (volumes.takesPartInStandby() && (await isHostShuttingDown(log))) await swarm.handOver();
  } finally {
    await shutdown.run();
  }
  log.info({}, 'stopped');
  // Exit explicitly, because connections to unresponsive peers would keep the process alive.
  process.exit(0);
}

async function start(
  requested: Configuration,
  { version }: RunOptions,
  log: Log,
  shutdown: Shutdown,
): Promise<{ swarm: SwarmNode; volumes: NodeVolumes }> {
  const listeners = await apiListeners(requested, log);
  const metricsAddress = requested.metricsAddress === '' ? undefined : splitAddressOrPort(requested.metricsAddress);
  const metricsListeners = metricsAddress === undefined ? [] : [{ kind: 'tcp', ...metricsAddress } as const];
  shutdown.add('lock', await claimHost(requested.stateDirectory, [...listeners, ...metricsListeners]));
  await requireSameEngine(requested);
  await requireSupportedLevel(requested.stateDirectory, version);
  const configuration = await prepareDirectories(requested);

  const collector = new Metrics();
  const metricsServer =
    metricsAddress && (await MetricsServer.start({ ...metricsAddress, version, metrics: collector, log }));
  if (metricsServer !== undefined) shutdown.add('metrics', () => metricsServer.stop());

  const context = { ...systemEnvironment(), configuration, log, version };
  const stopReclaiming = reclaimMemory(context.clock);
  shutdown.add('memory reclaimer', async () => stopReclaiming());
  const groupId = await socketGroupId(listeners.find(({ kind }) => kind === 'unix'));
  // Several daemons can share a run directory.
  const owner = ownerName(configuration.stateDirectory);
  const listenerFor = (caller: 'mounted' | 'viewer') =>
    ({ kind: 'unix', caller, path: join(configuration.runDirectory, `${owner}-${caller}.sock`) }) as const;
  const socketFor = (caller: 'mounted' | 'viewer') =>
    new ContainerApiSocket({ ...context, groupId, caller, upstream: listenerFor(caller).path });
  const [apiSocket, viewerSocket] = [socketFor('mounted'), socketFor('viewer')];
  const space = new SpaceRequests(configuration.stateDirectory);
  const pool = await openVolumePool(context, space.reclaimSpace);
  shutdown.add('volume pool', () => pool.close());
  const openEngine = configuration.engine === 'docker' ? openDocker : openEmbedded;
  const engineContext = {
    ...context,
    pool,
    reclaimSpace: space.reclaimSpace,
    // Builds arrive through the API, which opens after the swarm node.
    clusterImages: (): ImagesPort | undefined => swarm.imageCopies(),
  };
  const node = await openEngine(engineContext, (source) =>
    apiSocket.resolveBindSource(locateHostPath(configuration, source)).then(viewerSocket.resolveBindSource),
  );
  shutdown.add('engine', () => node.close());
  await apiSocket.open(node.socketUsers);
  shutdown.add('API socket of containers', () => apiSocket.close());
  await viewerSocket.open(node.socketUsers);
  shutdown.add('read-only API socket', () => viewerSocket.close());

  const volumes = await openNodeVolumes(context, node, pool);
  shutdown.add('volume operations', () => volumes.close());

  const notifier = createNotifier(context.clock, volumes.port);
  const swarm = await SwarmNode.open({
    ...context,
    node,
    leaderIo: { volumes: volumes.leaderIo, notifications: notifier },
    projectMounts: volumes.projectMounts,
    anonymousVolumes: volumes.anonymousVolumes,
    checkVolume: volumes.checkVolume,
    volumesInUseAtStart: volumes.volumesInUseAtStart,
    findDatabases: volumes.findDatabases,
    findUnmountedDisk: volumes.findUnmountedDisk,
    stopStandIns: volumes.stopStandIns,
    copies: volumes.copies,
    takesPartInStandby: () => volumes.takesPartInStandby(),
    pool,
    space,
    metrics: collector,
    fatal: (error) => exitOnFatal(log, error),
  });
  shutdown.add('swarm node', () => swarm.stop());
  volumes.attach(swarm);
  notifier.attach(swarm);

  const { clock, wall, random } = context;
  const audit = new AuditLog({ directory: join(configuration.stateDirectory, 'audit'), clock, log });
  shutdown.add('audit log', () => audit.close());
  const api = createApi({
    audit,
    clock,
    wall,
    random,
    log,
    swarm,
    logs: swarm,
    ...(node.taskLogs && { taskLogs: node.taskLogs }),
    backup: backupPort(swarm, wall, random),
    clusterRestore: clusterRestorePort(swarm, context),
    usage: swarm,
    examiner: swarm,
    nameServer: swarm,
    acme: acmePort(configuration),
    images: swarm.imageResolver,
    imageCopies: () => swarm.imageCopies(),
    ...(node.verifyLogin && { registries: { verifyLogin: node.verifyLogin, runCredentialHelper } }),
    engineInfo: engineInfo(node, configuration.hostname, version),
    engine: node.apiBackend,
    containers: localContainers(node.engine),
    tunnels: swarm,
    volumes: volumes.port,
    sendNotification: notifier.send,
    portProber: node.network.status.portProber,
    nodeAttachments: node.network.status.nodeEndpoints,
    networksApplied: async () => await node.network.dataPlane?.applied(),
    timeRequest: collector.timeRequest,
  });
  shutdown.add('api', () => api.close());
  for (const caller of ['mounted', 'viewer'] as const) await api.listen(listenerFor(caller));
  for (const listener of listeners) log.info({ address: await api.listen(listener) }, 'listening');

  if (metricsServer !== undefined)
    shutdown.add(
      'readiness',
      metricsServer.attach({
        swarm,
        engine: node.info,
        volumes: volumes.port,
        logCounters: node.logCounters,
        taskLogs: node.taskLogs,
      }),
    );
  log.info({ socket: configuration.socket, engine: configuration.engine, version }, 'ready');
  notifyReady(log);
  return { swarm, volumes };
}

/**
 * Locks the state directory and checks that every listen address is available. Returns a function that releases the lock.
 *
 * An existing directory is locked first, because "already running" is a more useful error than "address in use". A new directory is created
 * last, so that a daemon that cannot start leaves nothing behind.
 */
async function claimHost(stateDirectory: string, listeners: readonly ApiListener[]): Promise<() => Promise<void>> {
  const unlock = existsSync(stateDirectory) ? await lockState(stateDirectory) : undefined;
  try {
    for (const listener of listeners) await checkListener(listener);
  } catch (error) {
    await unlock?.();
    throw error;
  }
  return unlock ?? (await lockState(stateDirectory));
}

/** Creates the run directory and resolves symbolic links, because the kernel reports mounts by their real paths and runc accepts no others. */
async function prepareDirectories(configuration: Configuration): Promise<Configuration> {
  // Members of the socket's group need access to this directory. Its other contents are protected by their own modes.
  await ensureDirectory(configuration.runDirectory, { flag: '--run', mode: 0o755 });
  const stateDirectory = await realpath(configuration.stateDirectory);
  const runDirectory = await realpath(configuration.runDirectory);
  return { ...configuration, stateDirectory, runDirectory };
}

/** Provides `docker info` and `docker version`. A configured hostname replaces the one that the engine reports. */
function engineInfo(node: NodeEngine, hostname: string, version: string): EngineInfoPort {
  return {
    ...node.info,
    info: async (signal) => {
      const info = await node.info.info(signal);
      return hostname === '' ? info : { ...info, Name: hostname };
    },
    version: () => ({
      version,
      gitCommit: '',
      buildTime: '',
      kernelVersion: release(),
      arch: process.arch === 'x64' ? 'amd64' : process.arch,
      runtime: `node ${process.versions.node}`,
      components: node.components,
    }),
  };
}
