import type { Clock, Random, Semaphore } from '../../base/index.ts';
import type { ResolveBindSource } from '../interface/engine.ts';
import type { ContainerNetworking } from '../interface/networking.ts';
import type { EngineLogger } from '../logger.ts';
import type { LogArchive } from '../task-logs/archive.ts';
import type { Container } from './containers/container.ts';
import type { Journal } from './containers/journal.ts';
import type { ContainerTable } from './containers/table.ts';
import type { EventHub } from './events/event-hub.ts';
import type { FileWorker } from './host/file-worker.ts';
import type { HostInfo } from './host/host-info.ts';
import type { Launcher } from './host/launcher.ts';
import type { ImageSource } from './image-source.ts';
import type { LogDefaults } from './logs/settings.ts';
import type { LogShipping } from './logs/shipping/log-shipping.ts';
import type { Cgroups } from './runtime/cgroups.ts';
import type { CrunCopy } from './runtime/crun-copy.ts';
import type { ExitDirectory } from './runtime/exit-directory.ts';
import type { ProgramCheck } from './runtime/program-check.ts';
import type { Runtime } from './runtime/runtime.ts';
import type { StartProbe } from './runtime/start-probe.ts';
import type { AccountFiles } from './spec/user.ts';
import type { Volumes } from './volumes/volumes.ts';

/**
 * Restarts containers according to their restart policy. A restart is an operation on the context, so the context knows
 * only this interface.
 */
export interface Restarts {
  open(context: EngineContext): Promise<void>;
  restartIfDue(context: EngineContext, container: Container): void;
  close(): void;
}

/** Removes the containers that have `AutoRemove` set once they exit. */
export interface AutoRemovals {
  removeIfDue(context: EngineContext, container: Container): void;
  close(): Promise<void>;
}

/** The components that all operations of a running engine share. */
export interface EngineContext {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: EngineLogger;
  readonly host: HostInfo;
  /** Why containers get no user namespaces on this host. */
  readonly userNamespaceObstacle?: string | undefined;
  readonly runDirectory: string;
  readonly resolveBindSource?: ResolveBindSource | undefined;
  /** Set after recovery. Without it, standalone containers can use only the networks `host` and `none`. */
  networking?: ContainerNetworking | undefined;
  readonly files: FileWorker;
  readonly journal: Journal;
  readonly containers: ContainerTable;
  readonly volumes: Volumes;
  readonly images: ImageSource;
  /** It also cleans up after the containers of crun, which may be unusable. For all else, use `runtimeOf`. */
  readonly runc: Runtime;
  readonly crun: Runtime;
  readonly crunCopy: CrunCopy;
  readonly launcher: Launcher;
  readonly cgroups: Cgroups;
  readonly exits: ExitDirectory;
  readonly events: EventHub;
  readonly logDefaults: LogDefaults | undefined;
  readonly logShipping: LogShipping;
  readonly logArchive?: LogArchive | undefined;
  readonly startLimiter: Semaphore;
  readonly programCheck: ProgramCheck;
  readonly startProbe: StartProbe;
  /** See `EmbeddedEngineOptions`. */
  readonly secretsDirectory?: string | undefined;
  readonly autoRemover: AutoRemovals;
  readonly restarter: Restarts;
  /** A cache of `/etc/passwd` and `/etc/group` by image ID. Entries stay valid because images are immutable. */
  readonly accounts: Map<string, AccountFiles>;
}
