import type { ProbeRequest, ProbeResult } from '../../../src/agent/index.ts';
import type { Instant, Random } from '../../../src/base/index.ts';
import type { LeaderIo } from '../../../src/control/index.ts';
import type { ContainerCreate, ContainerEvent } from '../../../src/engine/index.ts';
import {
  type EndpointRecord,
  type NodeDescription,
  type NodeId,
  type NodeRole,
  type RucheVersion,
  type TaskId,
  taskIdOf,
  type VolumeRecord,
} from '../../../src/model/index.ts';
import type { HostState, RemoteManager } from '../../../src/rpc/index.ts';
import type { SyncPoint } from '../../../src/wal/index.ts';
import { MemoryTaskFiles } from '../../support/agent/memory-task-files.ts';
import { type ContainerBehavior, SimulatedEngine } from '../../support/engine/simulated/index.ts';
import { SimulatedDisk } from '../../support/wal/simulated/index.ts';
import { createClock, type Micros, Process, type Timeline, WALL_START } from '../virtual/index.ts';
import { WRONG_CONTENT } from '../workload/secrets.ts';
import { AgentFile } from './agent-disk.ts';
import type { SimulatedCertificate } from './certificates.ts';
import type { EventFilter } from './engine-link.ts';
import { Gate } from './gate.ts';
import { describeHardware } from './hardware.ts';
import { HostVolumes, volumeNamesOf } from './host-volumes.ts';
import { containerBehavior, fillRegistry } from './images.ts';
import { healthyLink, type Link } from './link.ts';
import { LoadBalancers } from './load-balancers.ts';
import type { DiskFaultState } from './timed-disk.ts';

export interface HostOptions {
  readonly name: string;
  readonly nodeId: NodeId;
  readonly isManager: boolean;
  readonly version: RucheVersion;
  readonly seed: number;
  readonly timeline: Timeline;
  readonly random: Random;
  readonly skipSync: SyncPoint | undefined;
  readonly onContainer: (host: Host, event: ContainerEvent) => void;
  readonly count: (name: string) => void;
}

/** Takes the place of the simulator's own images, whose behavior is random. */
export interface HostSoftware {
  behaviorOf(create: ContainerCreate): ContainerBehavior;
  probe(request: ProbeRequest): ProbeResult;
  /** Returns what the node reports about its network and its proxy. */
  describe(host: Host): NodeDescription['Internal'];
}

/** A backup of the cluster state, exported by a manager. */
export interface Backup {
  readonly index: number;
  readonly chunks: readonly Uint8Array[];
  readonly records: readonly VolumeRecord[];
  readonly nodeIds: readonly NodeId[];
}

/** A simulated host with a clock, disk, engine and network link, all of which outlive its processes. */
export class Host {
  readonly name: string;
  /** Changes each time the host is reprovisioned. */
  nodeId: NodeId;
  /** Whether the daemon runs a manager, according to the role in its member file. */
  isManager: boolean;
  /** Set once the host has become a new node that has the volumes of its former one. */
  hasRejoined = false;
  /** Set by the explorer, whose containers and outside servers fail only when its user makes them. */
  installed: { readonly software: HostSoftware; readonly leaderIo: Partial<LeaderIo> } | undefined;
  /** The installed version of Ruche. */
  version: RucheVersion;
  /** A pending force-new-cluster, from a backup or from the existing WAL. Cleared when the manager has started. */
  forceNewCluster: { readonly epoch: number; readonly backup: Backup | undefined } | undefined;
  /** The role in which the host rejoins after its node is removed. */
  rejoinRole: NodeRole = 'worker';
  /** The managers that the daemon last received. */
  managers: readonly RemoteManager[] = [];
  certificate: SimulatedCertificate;
  readonly link: Link;
  /** The endpoint records that the agent currently has. */
  endpointRecords: ReadonlyMap<string, EndpointRecord> = new Map();
  readonly loadBalancers = new LoadBalancers();
  /** The times until which tasks fail their probes. */
  readonly unreadyUntil = new Map<TaskId, Micros>();
  /** Task files of the current boot. */
  files = new MemoryTaskFiles();
  engine: SimulatedEngine;
  agentFile = new AgentFile();
  data: HostVolumes;
  readonly diskFaults: DiskFaultState = { extraLatency: 0, hangs: 0, blockedSyncs: [], syncTriggers: new Map() };
  readonly eventFilter: EventFilter;
  readonly startGate = new Gate();
  disk: SimulatedDisk;
  /** Offset of the host's wall clock, in milliseconds. */
  wallOffsetMs = 0;
  boots = 1;
  hasPower = true;
  /** True while the host is not yet a cluster member. Its daemon cannot start until it has joined. */
  isJoining = false;
  /** Time of the most recent daemon start. */
  startedAt: Micros = 0;
  /** Time at which all faults injected so far on this host have ended. */
  faultFreeFrom: Micros = 0;
  /** Like `faultFreeFrom`, but it ignores routine operations. */
  disruptedUntil: Micros = Number.NEGATIVE_INFINITY;
  /** Like `faultFreeFrom`, but it ignores `startsHang`. */
  otherFaultsUntil: Micros = 0;
  /** True from `swarm leave` until the host's node has been removed. */
  isLeaving = false;
  /** True while the daemon runs without a member, as it does when it is locked, has failed to start or has left. */
  isLocked = false;
  readonly #timeline: Timeline;
  readonly #random: Random;
  readonly #skipSync: SyncPoint | undefined;
  readonly #newEngine: () => SimulatedEngine;
  /** Represents everything on the host other than Ruche. Replaced on each boot. */
  #systemProcess: Process;

  constructor(options: HostOptions) {
    const { name, nodeId, isManager, seed, timeline, random, skipSync, onContainer, count } = options;
    this.name = name;
    this.nodeId = nodeId;
    this.isManager = isManager;
    this.version = options.version;
    this.certificate = { role: this.role, fingerprint: nodeId };
    this.#timeline = timeline;
    this.#random = random;
    this.#skipSync = skipSync;
    this.data = new HostVolumes(this.wall);
    this.link = healthyLink(name);
    this.eventFilter = { isDropping: false, onDropped: () => count('branch engine event dropped') };
    this.disk = this.#newDisk();
    this.#systemProcess = new Process(timeline, `${name} host`);
    this.#newEngine = () => {
      const clock = {
        now: this.wall,
        after: (delayMs: number, wake: () => void) => this.#clock().after(delayMs, wake),
      };
      const engine = new SimulatedEngine({
        clock,
        behaviorFor: (create, container) => {
          if (this.installed !== undefined) return this.installed.software.behaviorOf(create);
          const taskId = taskIdOf(create.Labels ?? {});
          const files = (taskId && this.files.filesByTask.get(taskId)) || [];
          const isBroken = files.some(({ bytes }) => Buffer.from(bytes).toString() === WRONG_CONTENT);
          return isBroken ? { exitAfterMs: 200, exitCode: 1 } : containerBehavior(create, container, seed);
        },
        description: describeHardware(name),
        onEvent: (event) => {
          if (event.kind === 'created')
            for (const volume of volumeNamesOf(this.engine.container(event.id))) this.data.open(volume);
          onContainer(this, event);
        },
      });
      fillRegistry(engine);
      return engine;
    };
    this.engine = this.#newEngine();
  }

  get role(): NodeRole {
    return this.isManager ? 'manager' : 'worker';
  }

  get bootId(): string {
    return `${this.name} boot ${this.boots}`;
  }

  /** Returns the host's wall-clock time in milliseconds. */
  readonly wall = (): Instant => WALL_START + Math.floor(this.#timeline.now / 1000) + this.wallOffsetMs;

  /**
   * Returns the wall clock of a process that starts now. The process reads the time once and then counts monotonically.
   */
  createProcessWallClock(): () => Instant {
    const offset = WALL_START + this.wallOffsetMs;
    return () => offset + Math.floor(this.#timeline.now / 1000);
  }

  /** Marks the host as affected by a fault until at least the given time. */
  markFaultyUntil(until: Micros): void {
    this.disruptedUntil = Math.max(this.disruptedUntil, until);
    this.markBusyUntil(until);
  }

  /** Marks the host as affected by a routine operation. That extends the invariants' deadlines, but it must restart no task. */
  markBusyUntil(until: Micros): void {
    this.faultFreeFrom = Math.max(this.faultFreeFrom, until);
  }

  /** Simulates a power loss, which discards everything that is not on disk. */
  losePower(): void {
    this.hasPower = false;
    this.#systemProcess.kill();
    this.loadBalancers.clear();
    this.files = new MemoryTaskFiles();
    this.engine.reboot();
    this.engine.setAvailability('down');
    const { skipSync, ...faults } = this.disk.faults;
    this.disk = this.disk.crash(this.#random, { ...faults, ...(this.#skipSync && { skipSync: this.#skipSync }) });
  }

  /** Deletes the Raft log from this host. */
  deleteRaftLog(): void {
    if (this.disk.usedBytes > 0) this.disk = this.#newDisk();
  }

  /** Wipes the host and boots it with a new node identity. */
  reprovision(nodeId: NodeId): void {
    this.losePower();
    this.deleteRaftLog();
    this.engine = this.#newEngine();
    this.data = new HostVolumes(this.wall);
    this.forgetIdentity(nodeId);
    this.powerOn();
  }

  /** Deletes the agent's state, and gives the host a new node identity. */
  forgetIdentity(nodeId: NodeId): void {
    this.agentFile = new AgentFile();
    this.endpointRecords = new Map();
    this.nodeId = nodeId;
    this.isManager = this.rejoinRole === 'manager';
    this.certificate = { role: this.role, fingerprint: nodeId };
  }

  /** Stands in for the kernel and for `IdleResponder`. */
  respondToProbe(nodeId: NodeId): HostState {
    if (!this.hasPower || this.link.partitionedUntil > this.#timeline.now) return 'silent';
    const hasTasks = this.engine.containers().some((container) => container.inspect().State.Running);
    return this.isLocked && this.nodeId === nodeId && !hasTasks ? 'idle' : 'unknown';
  }

  powerOn(): void {
    this.hasPower = true;
    this.boots++;
    this.#systemProcess = new Process(this.#timeline, `${this.name} host`);
    this.engine.setAvailability('up');
  }

  #newDisk(): SimulatedDisk {
    return new SimulatedDisk(this.#skipSync === undefined ? {} : { skipSync: this.#skipSync });
  }

  #clock() {
    return createClock(this.#systemProcess, this.wall);
  }
}
