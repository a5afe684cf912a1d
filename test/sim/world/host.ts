import type { Instant, Random } from '../../../src/base/index.ts';
import type { ContainerEvent } from '../../../src/engine/index.ts';
import type { NetworkFact, NodeId, NodeRole } from '../../../src/model/index.ts';
import type { SyncPoint } from '../../../src/wal/index.ts';
import { MemoryTaskFiles } from '../../support/agent/memory-task-files.ts';
import { SimulatedEngine } from '../../support/engine/simulated/index.ts';
import { SimulatedDisk } from '../../support/wal/simulated/index.ts';
import { clockOf, type Micros, Process, type Timeline, WALL_START } from '../virtual/index.ts';
import { AgentFile } from './agent-disk.ts';
import { Balancers } from './balancers.ts';
import type { Muteness } from './engine-link.ts';
import { hardwareOf } from './hardware.ts';
import { behaviourOf, fillRegistry } from './images.ts';
import { calmLink, type Link } from './link.ts';
import type { DiskTraits } from './timed-disk.ts';
import { versionOf } from './versions.ts';

export interface HostOptions {
  readonly name: string;
  readonly nodeId: NodeId;
  readonly isManager: boolean;
  readonly managers: readonly string[];
  readonly seed: number;
  readonly timeline: Timeline;
  readonly random: Random;
  readonly skipSync: SyncPoint | undefined;
  readonly onContainer: (host: Host, event: ContainerEvent) => void;
  readonly count: (what: string) => void;
}

/** The state of a cluster, as a manager gave it out. */
export interface Backup {
  readonly index: number;
  readonly chunks: readonly Uint8Array[];
}

/** A machine: its clock, disk, engine and network card, which outlive the processes on it. */
export class Host {
  readonly name: string;
  /** Another one after each time that the machine was set up. */
  nodeId: NodeId;
  /** Whether its daemon has a manager, as far as the cluster has told it. */
  isManager: boolean;
  /** The version of Ruche that is installed. */
  runs = versionOf(1);
  /** Until it has begun to go on as the only manager: from a backup, or with the log that it has. */
  survival: { readonly epoch: number; readonly backup: Backup | undefined } | undefined;
  /** What it joins as after it was removed. */
  joinsAs: NodeRole = 'worker';
  /** Names of the managers, as its daemon was told last. */
  managers: readonly string[];
  readonly link: Link;
  /** What its agent knows of its networks. */
  networkFacts: ReadonlyMap<string, NetworkFact> = new Map();
  readonly balancers = new Balancers();
  /** Of this boot. */
  files = new MemoryTaskFiles();
  engine: SimulatedEngine;
  agentFile = new AgentFile();
  readonly diskTraits: DiskTraits = { slowness: 0, hangs: 0, held: [], ambushes: new Map() };
  readonly muteness: Muteness;
  disk: SimulatedDisk;
  /** How far the machine's time of day is off, ms. */
  wallOffsetMs = 0;
  boots = 1;
  hasPower = true;
  /** Set up anew, and no node of the cluster yet: it has no agent to start. */
  isJoining = false;
  /** When its daemon was started last. */
  startedAt: Micros = 0;
  /** The faults that touch this machine are over at this time, as far as is known. */
  calmFrom: Micros = 0;
  readonly #timeline: Timeline;
  readonly #random: Random;
  readonly #skipSync: SyncPoint | undefined;
  readonly #newEngine: () => SimulatedEngine;
  /** What runs on the machine besides Ruche, from one boot to the next. */
  #machine: Process;

  constructor(options: HostOptions) {
    const { name, nodeId, isManager, managers, seed, timeline, random, skipSync, onContainer, count } = options;
    this.name = name;
    this.nodeId = nodeId;
    this.isManager = isManager;
    this.managers = managers;
    this.#timeline = timeline;
    this.#random = random;
    this.#skipSync = skipSync;
    this.link = calmLink(name);
    this.muteness = { isMute: false, onSwallowed: () => count('branch engine event swallowed') };
    this.disk = this.#newDisk();
    this.#machine = new Process(timeline, `${name} machine`);
    this.#newEngine = () => {
      const clock = {
        now: this.wall,
        after: (delayMs: number, wake: () => void) => this.#clock().after(delayMs, wake),
      };
      const engine = new SimulatedEngine({
        clock,
        behave: (create, container) => behaviourOf(create, container, seed),
        description: hardwareOf(name),
        onEvent: (event) => onContainer(this, event),
      });
      fillRegistry(engine);
      return engine;
    };
    this.engine = this.#newEngine();
  }

  get bootId(): string {
    return `${this.name} boot ${this.boots}`;
  }

  /** The machine's time of day, ms. */
  readonly wall = (): Instant => WALL_START + Math.floor(this.#timeline.now / 1000) + this.wallOffsetMs;

  /** What a process that starts now takes for the time of day: it reads it once, and counts from there. */
  wallSinceNow(): () => Instant {
    const offset = WALL_START + this.wallOffsetMs;
    return () => offset + Math.floor(this.#timeline.now / 1000);
  }

  /** The machine is not calm before this time. */
  disturb(until: Micros): void {
    this.calmFrom = Math.max(this.calmFrom, until);
  }

  /** All that was not on the disk is gone. */
  losePower(): void {
    this.hasPower = false;
    this.#machine.kill();
    this.balancers.clear();
    this.files = new MemoryTaskFiles();
    this.engine.reboot();
    this.engine.setAvailability('down');
    const { skipSync, ...faults } = this.disk.faults;
    this.disk = this.disk.crash(this.#random, { ...faults, ...(this.#skipSync && { skipSync: this.#skipSync }) });
  }

  /** The managers' log is none of this machine's any more. */
  forgetLog(): void {
    if (this.disk.usedBytes > 0) this.disk = this.#newDisk();
  }

  /** The machine is set up anew: nothing is left of the node that it was. */
  setUp(nodeId: NodeId): void {
    this.losePower();
    this.forgetLog();
    this.engine = this.#newEngine();
    this.agentFile = new AgentFile();
    this.networkFacts = new Map();
    this.nodeId = nodeId;
    this.isManager = this.joinsAs === 'manager';
    this.getPower();
  }

  getPower(): void {
    this.hasPower = true;
    this.boots++;
    this.#machine = new Process(this.#timeline, `${this.name} machine`);
    this.engine.setAvailability('up');
  }

  #newDisk(): SimulatedDisk {
    return new SimulatedDisk(this.#skipSync === undefined ? {} : { skipSync: this.#skipSync });
  }

  #clock() {
    return clockOf(this.#machine, this.wall);
  }
}
