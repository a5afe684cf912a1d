import { type Cancel, isRetryable, type Random } from '../../../src/base/index.ts';
import type { MemberChange } from '../../../src/raft/index.ts';
import { RaftDriver, type RaftDriverOptions, TICK_MS } from '../../../src/replication/driver/raft-driver.ts';
import type { MemberLane, MemberListener, MemberTransport } from '../../../src/replication/driver/transport.ts';
import { nextTurn } from '../../../src/replication/runtime.ts';
import { StoreMachine } from '../../../src/replication/state-machine.ts';
import { Store } from '../../../src/store/index.ts';
import { openLog } from '../../../src/wal/index.ts';
import { ManualClock } from '../base/manual-clock.ts';
import { SeededRandom } from '../base/seeded-random.ts';
import { SimulatedDisk } from '../wal/simulated/index.ts';
import { MemoryLog, settle } from './fixtures.ts';

/** For tests: members on simulated disks, whose messages arrive in the next turn of the event loop unless a test keeps them. */

export class TestNetwork {
  readonly #listeners = new Map<string, MemberListener>();
  /** Members that nothing reaches, and from which nothing comes. */
  readonly cut = new Set<string>();
  /** Whether a message arrives. */
  passes: (from: string, to: string, lane: MemberLane, message: Uint8Array) => boolean = () => true;
  readonly sent: Record<MemberLane, number> = { control: 0, bulk: 0 };

  transport(id: string): MemberTransport {
    return {
      send: (to, lane, message) => {
        this.sent[lane]++;
        if (this.cut.has(id) || this.cut.has(to) || !this.passes(id, to, lane, message)) return;
        setImmediate(() => this.#listeners.get(to)?.received(id, message));
      },
      listen: (listener): Cancel => {
        this.#listeners.set(id, listener);
        return () => {
          this.#listeners.delete(id);
          for (const other of this.#listeners.values()) other.disconnected(id);
        };
      },
    };
  }
}

/** The log on a disk, in small segments. */
export function openWal(disk: SimulatedDisk, random: Random, onFatal: (error: Error) => void = () => undefined) {
  const randomBytes = (length: number) => random.bytes(length);
  return openLog({ disk, dataKey: new Uint8Array(32), segmentBytes: 4096, randomBytes, onFatal });
}

export interface TestMember {
  readonly log: RaftDriver;
  readonly store: Store;
  readonly machine: StoreMachine;
  readonly disk: SimulatedDisk;
  readonly fatal: Error[];
  readonly notes: MemoryLog;
}

export class TestCluster {
  readonly clock = new ManualClock();
  readonly network = new TestNetwork();
  readonly members = new Map<string, TestMember>();
  readonly #limits: { readonly interval: number; readonly slowFollowers: number };
  #seed = 1;

  constructor(limits = { interval: 10_000, slowFollowers: 500 }) {
    this.#limits = limits;
  }

  async start(
    id: string,
    disk = new SimulatedDisk(),
    isFounder = id === 'n1',
    more: Partial<RaftDriverOptions> = {},
  ): Promise<TestMember> {
    const random = new SeededRandom(this.#seed++);
    const store = new Store();
    const machine = new StoreMachine(store, nextTurn);
    const fatal: Error[] = [];
    const notes = new MemoryLog();
    const onFatal = (error: Error) => fatal.push(error);
    const wal = await openWal(disk, random, onFatal);
    const log = await RaftDriver.open({
      id,
      wal: wal.log,
      recovered: wal.recovered,
      machine,
      transport: this.network.transport(id),
      isFounder,
      snapshotInterval: () => this.#limits.interval,
      entriesForSlowFollowers: () => this.#limits.slowFollowers,
      clock: this.clock,
      random,
      nextTurn,
      log: notes,
      onFatal,
      ...more,
    });
    const member = { log, store, machine, disk, fatal, notes };
    this.members.set(id, member);
    return member;
  }

  /** Lets virtual time pass, and everything happen that it brings. */
  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += TICK_MS) {
      this.clock.advance(TICK_MS);
      await settle(12);
    }
  }

  /** Changes the members by way of `leader`, and lets time pass until that is committed. */
  async change(leader: string, member: string, part: MemberChange['part']): Promise<void> {
    const { log } = this.get(leader);
    for (let tries = 0; tries < 100; tries++) {
      try {
        if (log.changeMembers([{ member, part }]) <= log.status().committed) return;
      } catch (error) {
        // Another change is under way, or it has not caught up.
        if (!isRetryable(error)) throw error;
      }
      await this.pass(TICK_MS);
    }
    throw new Error(`${member} is no ${part} yet`);
  }

  get(id: string): TestMember {
    const member = this.members.get(id);
    if (member === undefined) throw new Error(`no member ${id}`);
    return member;
  }

  /** Lets time pass until the promise is settled. */
  async outcome<T>(promise: Promise<T>, withinMs = 30_000): Promise<T> {
    let isSettled = false;
    const note = () => {
      isSettled = true;
    };
    promise.then(note, note);
    await settle(12);
    for (let passed = 0; !isSettled && passed < withinMs; passed += TICK_MS) await this.pass(TICK_MS);
    if (!isSettled) throw new Error(`no outcome within ${withinMs} ms`);
    return promise;
  }

  leader(): string | undefined {
    for (const [id, { log }] of this.members) if (log.leadership().role === 'leader') return id;
    return undefined;
  }
}
