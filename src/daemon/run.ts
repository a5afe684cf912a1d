import { existsSync } from 'node:fs';
import { readFile, realpath } from 'node:fs/promises';
import { release } from 'node:os';
import { dirname, resolve as resolvePath } from 'node:path';
import { type Api, type ApiListener, createApi, refuseUnusable, type SwarmMembership } from '../api/index.ts';
import { messageOf } from '../base/index.ts';
import {
  backupPort,
  type EngineContext,
  lockState,
  makeDirectory,
  type NodeEngine,
  openDocker,
  openEmbedded,
  requireKnownLevel,
  requireSameEngine,
  SwarmNode,
  splitAddressOrPort,
} from '../node/index.ts';
import { execOutput } from '../os/index.ts';
import type { Configuration } from './configuration.ts';
import { daemonError } from './errors.ts';
import { tcpListeners } from './listeners.ts';
import { createLog, type Log } from './log.ts';
import { Measures } from './metrics/measures.ts';
import { DaemonWatch } from './metrics/watch.ts';
import { systemEnvironment } from './system.ts';

export interface RunOptions {
  readonly version: string;
  /** Called once everything answers. */
  readonly onReady?: ((report: ReadyReport) => void) | undefined;
}

/** What a daemon that answers can say of itself. */
export interface ReadyReport {
  /** Path of the API's socket. */
  readonly socket: string;
  readonly membership: SwarmMembership;
}

const isRoot = process.getuid?.() === 0;

/** All parts together; init systems send SIGKILL after 90 s. */
const STOP_TIMEOUT_MS = 30_000;

/** A part of the daemon that was started, and what ends it. */
interface Started {
  readonly what: string;
  readonly stop: () => Promise<void>;
}

/**
 * Runs the daemon until a signal ends it. Containers run on after it. What can't go on safely (a disk that failed, a broken
 * assumption) ends the process at once: the next start recovers from the disk.
 */
export async function runDaemon(configuration: Configuration, options: RunOptions): Promise<void> {
  if (!isRoot && configuration.engine !== 'docker') throw daemonError('not-root');
  const log = createLog(configuration.logLevel);
  const started: Started[] = [];
  const ended = untilSignal(log);
  try {
    await start(configuration, options, { log, started });
    await ended;
  } finally {
    await stopAll(started, log);
  }
  log.info({}, 'stopped');
  // Connections to peers that never answer must not keep a stopped daemon alive.
  process.exit(0);
}

/** In the reverse order of their start. A disk or an engine that hangs must not keep a daemon that was told to stop. */
async function stopAll(started: readonly Started[], log: Log): Promise<void> {
  let stopping = '';
  const timer = setTimeout(() => {
    log.fatal({ what: stopping, timeoutMs: STOP_TIMEOUT_MS }, 'stopping takes too long: ended');
    process.exit(1);
  }, STOP_TIMEOUT_MS);
  for (const { what, stop } of started.toReversed()) {
    stopping = what;
    await stop().catch((error: unknown) => log.error({ what, reason: messageOf(error) }, 'stop failed'));
  }
  clearTimeout(timer);
}

async function start(
  given: Configuration,
  { version, onReady }: RunOptions,
  { log, started }: { readonly log: Log; readonly started: Started[] },
): Promise<void> {
  // Before anything is started or made: a daemon that is refused leaves nothing behind.
  const listeners = [await socketListener(given, log), ...(await tcpListeners(given))];
  const { metricsAddress } = given;
  const watchedAt = metricsAddress === '' ? undefined : splitAddressOrPort(metricsAddress);
  const places = watchedAt === undefined ? listeners : [...listeners, { kind: 'tcp', ...watchedAt } as const];
  const environment = systemEnvironment();
  const { clock, wall, random } = environment;
  // Of a daemon that has the state directory too its lock tells more than its socket.
  const isNew = !existsSync(given.stateDirectory);
  if (isNew) await refuseUnusableListeners(places);
  const unlock = await lockState(given.stateDirectory);
  started.push({ what: 'lock', stop: unlock });
  if (!isNew) await refuseUnusableListeners(places);
  await requireSameEngine(given);
  await requireKnownLevel(given.stateDirectory, version);
  // Members of the group must reach the socket; what is below is closed to them by its own modes.
  await makeDirectory(given.runDirectory, { flag: '--run', mode: 0o755 });
  const configuration = await withRealDirectories(given);
  const measures = new Measures();
  const watch = watchedAt && (await DaemonWatch.start({ ...watchedAt, version, measures, log }));
  if (watch !== undefined) started.push({ what: 'metrics', stop: () => watch.stop() });
  const fatal = (error: Error): void => {
    log.fatal({ reason: error.message, cause: messageOf(error.cause) }, 'daemon can not go on');
    process.exit(1);
  };
  const context = { configuration, clock, random, log, version };
  const node = await openEngine(context);
  started.push({ what: 'engine', stop: () => node.close() });
  const swarm = await SwarmNode.open({ ...context, ...environment, node, measures, fatal });
  started.push({ what: 'swarm node', stop: () => swarm.stop() });
  const api = createApi({
    clock,
    random,
    log,
    swarm,
    logs: swarm,
    backup: backupPort(swarm, wall, random),
    engineInfo: {
      ...node.info,
      info: async (signal) => {
        const info = await node.info.info(signal);
        return configuration.hostname === '' ? info : { ...info, Name: configuration.hostname };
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
    },
    engine: node.apiBackend,
    nodeEnds: node.network.status.nodeEndpoints,
    timeRequest: measures.timeRequest,
  });
  started.push({ what: 'api', stop: () => api.close() });
  await listen(api, listeners, log);
  if (watch !== undefined) started.push({ what: 'readiness', stop: watch.look({ swarm, engine: node.info }) });
  log.info({ socket: configuration.socket, engine: configuration.engine, version }, 'ready');
  tellReady(log);
  onReady?.({ socket: configuration.socket, membership: swarm.membership() });
}

/** The kernel tells of mounts by their real paths, and runc takes no others; both directories must be there. */
async function withRealDirectories(configuration: Configuration): Promise<Configuration> {
  const stateDirectory = await realpath(configuration.stateDirectory);
  const runDirectory = await realpath(configuration.runDirectory);
  return { ...configuration, stateDirectory, runDirectory };
}

async function openEngine(context: EngineContext): Promise<NodeEngine> {
  return context.configuration.engine === 'docker' ? await openDocker(context) : await openEmbedded(context);
}

async function refuseUnusableListeners(listeners: readonly ApiListener[]): Promise<void> {
  for (const listener of listeners) await refuseUnusable(listener);
}

async function listen(api: Api, listeners: readonly ApiListener[], log: Log): Promise<void> {
  for (const listener of listeners) log.info({ address: await api.listen(listener) }, 'listening');
}

/** The default group may not be there yet; one that was asked for must be. */
async function socketListener({ socket, group, runDirectory }: Configuration, log: Log): Promise<ApiListener> {
  requireDirectoryOf(socket, runDirectory);
  const groups = await readFile('/etc/group', 'utf8');
  const isThere = groups.split('\n').some((line) => line.startsWith(`${group}:`));
  // Only root may give a socket to a group that it is not in itself.
  if (!isRoot && group === 'ruche') return { kind: 'unix', path: socket };
  if (isThere || group !== 'ruche') return { kind: 'unix', path: socket, group };
  log.info({ group }, 'no such group: only root may use the socket; groupadd --system ruche, then restart');
  return { kind: 'unix', path: socket };
}

/** The run directory is made by the daemon, those above it too; any other must be there. */
function requireDirectoryOf(socket: string, runDirectory: string): void {
  const directory = dirname(resolvePath(socket));
  if (existsSync(directory) || `${resolvePath(runDirectory)}/`.startsWith(`${directory}/`)) return;
  throw daemonError('socket-directory-missing', { path: socket, directory });
}

/** Resolves at the first SIGTERM or SIGINT; the second one ends the process at once. */
function untilSignal(log: Log): Promise<void> {
  process.on('uncaughtException', (error) => {
    log.fatal({ reason: error.message, stack: error.stack }, 'broken assumption');
    process.exit(1);
  });
  return new Promise((resolve) => {
    let isAsked = false;
    const onSignal = (signal: string): void => {
      if (isAsked) process.exit(130);
      isAsked = true;
      log.info({ signal }, 'stopping');
      resolve();
    };
    process.on('SIGTERM', onSignal);
    process.on('SIGINT', onSignal);
  });
}

/** Tells an init system that asked for it; others are not there to be told. */
function tellReady(log: Log): void {
  if (process.env.NOTIFY_SOCKET === undefined) return;
  execOutput('systemd-notify', ['--ready']).catch((error: unknown) =>
    log.warn({ reason: messageOf(error) }, 'systemd-notify failed'),
  );
}
