import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { type Clock, type Random, Semaphore, withServiceNames } from '../../base/index.ts';
import { SERVICE_NAME_LABEL } from '../../model/index.ts';
import { findUserNamespaceObstacle } from '../../os/index.ts';
import type { ResolveBindSource } from '../interface/engine.ts';
import type { EngineLogger } from '../logger.ts';
import type { LogArchive } from '../task-logs/archive.ts';
import { AutoRemover } from './containers/auto-remove.ts';
import { Journal } from './containers/journal.ts';
import { Restarter } from './containers/restarter.ts';
import { ContainerTable } from './containers/table.ts';
import type { EngineContext } from './context.ts';
import { EventHub } from './events/event-hub.ts';
import { FileWorker } from './host/file-worker.ts';
import { type HostInfo, readHostInfo } from './host/host-info.ts';
import { Launcher } from './host/launcher.ts';
import type { ImageSource } from './image-source.ts';
import { checkLogDefaults, type LogDefaults } from './logs/settings.ts';
import { LogShipping } from './logs/shipping/log-shipping.ts';
import { Cgroups } from './runtime/cgroups.ts';
import { CrunCopy, type RuntimeSetting } from './runtime/crun-copy.ts';
import { ExitDirectory } from './runtime/exit-directory.ts';
import { MemoryExits } from './runtime/memory-exits.ts';
import { MONITOR_OOM_SCORE } from './runtime/monitor.ts';
import { ProgramCheck } from './runtime/program-check.ts';
import { Runtime } from './runtime/runtime.ts';
import { StartProbe } from './runtime/start-probe.ts';
import type { RemoveLinkedData } from './volumes/volume-store.ts';
import { Volumes } from './volumes/volumes.ts';

/**
 * Concurrent container starts per CPU. On two CPUs, a start costs 62 ms sequentially and 36 ms with 4 in parallel. With
 * 8 in parallel on a busy host it costs 47 ms, and each start waits three times as long.
 */
const STARTS_PER_CPU = 2;
export interface EmbeddedEngineOptions {
  /** Persistent storage for containers, volumes and exit codes. Created with mode 0700. */
  readonly stateDirectory: string;
  /** Storage for the runtimes' state and for execs. Its contents are invalid after a reboot. */
  readonly runDirectory: string;
  /** The tmpfs directory in which the agent writes the files of secrets and configs. */
  readonly secretsDirectory?: string;
  readonly images: ImageSource;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: EngineLogger;
  /** The Ruche version, which is reported as the engine version. */
  readonly version: string;
  /** Engine labels for the node description, each as `key=value`. */
  readonly labels?: readonly string[];
  /** The runtime of containers with user namespaces. Defaults to `auto`. */
  readonly taskRuntime?: RuntimeSetting;
  /** The directories in which crun may be installed, in the format of `PATH`. Defaults to the system's. */
  readonly crunSearchPath?: string;
  /** Defaults to `json-file` without options. */
  readonly logDefaults?: LogDefaults;
  /** Receives the logs of task containers when they are removed. It must be on the file system of `stateDirectory`. */
  readonly logArchive?: LogArchive;
  readonly resolveBindSource?: ResolveBindSource;
  readonly removeLinkedData?: RemoveLinkedData;
  /** The parent cgroup of all containers. Each engine on a host needs its own. */
  readonly cgroupParent?: string;
  /** Overrides the boot ID on a host that shares its kernel with other hosts. See `readBoot`. */
  readonly bootIdFile?: string;
}

/** Returns the number of containers that this host should start concurrently. */
export function maxConcurrentStarts(host: Pick<HostInfo, 'cpus'>): number {
  return host.cpus * STARTS_PER_CPU;
}

/** Inspects the host, creates the engine's directories, and kills launchers left over from a previous daemon. */
export async function createContext(options: EmbeddedEngineOptions): Promise<EngineContext> {
  const { stateDirectory, runDirectory, clock, logDefaults } = options;
  checkLogDefaults(logDefaults);
  const directories = {
    containers: join(stateDirectory, 'containers'),
    exits: join(stateDirectory, 'exit'),
    shipping: join(stateDirectory, 'log-shipping'),
    runc: join(runDirectory, 'runc'),
  };
  await mkdir(stateDirectory, { recursive: true, mode: 0o700 });
  await mkdir(runDirectory, { recursive: true, mode: 0o700 });
  const host = await readHostInfo(runDirectory, options.bootIdFile);
  const userNamespaceObstacle = await findUserNamespaceObstacle(stateDirectory);
  const crun = await CrunCopy.open({
    path: join(stateDirectory, 'crun'),
    setting: options.taskRuntime ?? 'auto',
    searchPath: options.crunSearchPath,
    userNamespaceObstacle,
    log: options.log,
  });
  const programs = () => [host.runcPath, host.conmonPath, ...(crun.versionInUse === undefined ? [] : [crun.path])];
  const cgroups = new Cgroups({
    version: host.cgroupVersion,
    mounts: host.cgroupMounts,
    parent: options.cgroupParent ?? 'ruche',
  });
  const files = new FileWorker();
  // Monitors must outlive the daemon and its system service, so they start in separate cgroups.
  const launcher = new Launcher(`launcher-of=${runDirectory}`, {
    groups: () => cgroups.monitorGroups(),
    ...(host.capabilities.has('CAP_SYS_RESOURCE') && { oomScore: MONITOR_OOM_SCORE }),
  });
  await launcher.killStale();
  for (const path of Object.values(directories)) await mkdir(path, { recursive: true, mode: 0o700 });
  const containers = new ContainerTable();
  const log = withServiceNames(options.log, ['info', 'warn', 'error'], ({ container }) =>
    typeof container === 'string' ? containers.get(container)?.record.create.Labels?.[SERVICE_NAME_LABEL] : undefined,
  );
  return {
    clock,
    random: options.random,
    log,
    host,
    userNamespaceObstacle,
    runDirectory,
    secretsDirectory: options.secretsDirectory,
    resolveBindSource: options.resolveBindSource,
    files,
    journal: new Journal(directories.containers, files),
    containers,
    volumes: new Volumes({
      directory: join(stateDirectory, 'volumes'),
      removeLinkedData: options.removeLinkedData,
      clock,
      random: options.random,
      launcher,
      log,
    }),
    images: options.images,
    runc: new Runtime({ name: 'runc', path: host.runcPath, root: directories.runc }, launcher),
    crun: new Runtime({ name: 'crun', path: crun.path, root: directories.runc }, launcher),
    crunCopy: crun,
    launcher,
    cgroups,
    exits: new ExitDirectory(directories.exits, new MemoryExits(join(runDirectory, 'exit')), directories.runc),
    events: new EventHub(clock, options.log),
    logDefaults,
    logShipping: new LogShipping({ directory: directories.shipping, hostname: host.hostname, clock, log }),
    logArchive: options.logArchive,
    startLimiter: new Semaphore(maxConcurrentStarts(host)),
    programCheck: new ProgramCheck(programs, launcher, clock),
    startProbe: new StartProbe(join(stateDirectory, 'start-probe')),
    autoRemover: new AutoRemover(),
    restarter: new Restarter(),
    accounts: new Map(),
  };
}
