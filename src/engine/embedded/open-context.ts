import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { type Clock, type Random, Semaphore } from '../../base/index.ts';
import { SelfRemovals } from './containers/auto-remove.ts';
import { Journal } from './containers/journal.ts';
import { ContainerTable } from './containers/table.ts';
import type { EngineContext, EngineLog } from './context.ts';
import { EventHub } from './events/event-hub.ts';
import { FileWorker } from './host/file-worker.ts';
import { type HostFacts, readHostFacts } from './host/host-info.ts';
import { Launcher } from './host/launcher.ts';
import type { ImageSource } from './image-source.ts';
import { Cgroups } from './runtime/cgroups.ts';
import { ExitDirectory } from './runtime/exit-directory.ts';
import { MONITOR_OOM_SCORE } from './runtime/monitor.ts';
import { Runc } from './runtime/runc.ts';
import { Volumes } from './volumes/volumes.ts';

/**
 * How many containers are started at once, per processor. Measured on two: 4 at once take 36 ms each, one by one 62; 8 take 47 on a
 * busy machine and make each wait three times as long.
 */
const STARTS_PER_CPU = 2;
export interface EmbeddedEngineOptions {
  /** Containers, volumes, exit codes: survives everything. 0700. */
  readonly stateDirectory: string;
  /** runc's state and execs: void after a restart of the machine. */
  readonly runDirectory: string;
  readonly images: ImageSource;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: EngineLog;
  /** Version of Ruche, shown as the engine's. */
  readonly version: string;
  /** Of the node's description, `key=value` each. */
  readonly labels?: readonly string[];
  /** Of the API that the engine is reached by, for containers that mount Docker's. */
  readonly apiSocket?: string;
  /** Name of the control group that holds all containers; engines on one machine need different ones. */
  readonly cgroupParent?: string;
  /** Of a host that shares its kernel with others; see `readBoot`. */
  readonly bootIdFile?: string;
}

/** How many containers this machine starts best at once. */
export function startsAtOnce(host: Pick<HostFacts, 'cpus'>): number {
  return host.cpus * STARTS_PER_CPU;
}

/** Reads the machine, makes the directories and ends the helpers of a daemon before. */
export async function makeContext(options: EmbeddedEngineOptions): Promise<EngineContext> {
  const { stateDirectory, runDirectory, clock } = options;
  const directories = {
    containers: join(stateDirectory, 'containers'),
    exits: join(stateDirectory, 'exit'),
    runc: join(runDirectory, 'runc'),
  };
  await mkdir(stateDirectory, { recursive: true, mode: 0o700 });
  await mkdir(runDirectory, { recursive: true, mode: 0o700 });
  const host = await readHostFacts(runDirectory, options.bootIdFile);
  const cgroups = new Cgroups({
    version: host.cgroupVersion,
    mounts: host.cgroupMounts,
    parent: options.cgroupParent ?? 'ruche',
  });
  const files = new FileWorker();
  // Monitors outlive the daemon and its service: they are born in groups of their own.
  const launcher = new Launcher(`launcher-of=${runDirectory}`, {
    groups: () => cgroups.monitorGroups(),
    ...(host.capabilities.has('CAP_SYS_RESOURCE') && { oomScore: MONITOR_OOM_SCORE }),
  });
  await launcher.endFormer();
  for (const path of Object.values(directories)) await mkdir(path, { recursive: true, mode: 0o700 });
  return {
    clock,
    random: options.random,
    log: options.log,
    host,
    runDirectory,
    ...(options.apiSocket !== undefined && { apiSocket: options.apiSocket }),
    files,
    journal: new Journal(directories.containers, files),
    containers: new ContainerTable(),
    volumes: new Volumes({
      directory: join(stateDirectory, 'volumes'),
      clock,
      random: options.random,
      launcher,
      log: options.log,
    }),
    images: options.images,
    runc: new Runc({ path: host.runcPath, root: directories.runc, launcher }),
    launcher,
    cgroups,
    exits: new ExitDirectory(directories.exits, directories.runc),
    events: new EventHub(clock, options.log),
    starts: new Semaphore(startsAtOnce(host)),
    selfRemovals: new SelfRemovals(),
    accounts: new Map(),
  };
}
