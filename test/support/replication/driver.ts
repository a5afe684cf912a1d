import { type Cancel, isRetryable, type Random } from '../../../src/base/index.ts';
import type { MemberChange } from '../../../src/raft/index.ts';
import { RaftDriver, type RaftDriverOptions, TICK_MS } from '../../../src/replication/driver/raft-driver.ts';
import type { MemberChannel, MemberListener, MemberTransport } from '../../../src/replication/driver/transport.ts';
import { nextTurn } from '../../../src/replication/runtime.ts';
import { StoreStateMachine } from '../../../src/replication/state-machine.ts';
import { Store } from '../../../src/store/index.ts';
import { openLog } from '../../../src/wal/index.ts';
import { ManualClock } from '../base/manual-clock.ts';
import { SeededRandom } from '../base/seeded-random.ts';
import { SimulatedDisk } from '../wal/simulated/index.ts';
import { MemoryLog, settle } from './fixtures.ts';

/** A network between test members. Messages arrive in the next event loop iteration unless the test drops them. */

export class TestNetwork {
  readonly #listeners = new Map<string, MemberListener>();
  /** Partitioned members, which can neither send nor receive. */
  readonly partitioned = new Set<string>();
  /** Decides whether a message is delivered. */
  shouldDeliver: (from: string, to: string, channel: MemberChannel, message: Uint8Array) => boolean = () => true;
  readonly sent: Record<MemberChannel, number> = { control: 0, bulk: 0 };
  /** The connections that were requested ahead of a message, such as "n2 to n3". */
  readonly preconnected = new Set<string>();

  transport(id: string): MemberTransport {
    return {
      send: (to, channel, message) => {
        this.sent[channel]++;
        if (this.partitioned.has(id) || this.partitioned.has(to) || !this.shouldDeliver(id, to, channel, message))
          return;
        setImmediate(() => this.#listeners.get(to)?.received(id, message));
      },
      preconnect: (to) => this.preconnected.add(`${id} to ${to}`),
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

/** Opens a WAL with small segments on a simulated disk. */
function openWal(disk: SimulatedDisk, random: Random, onFatal: (error: Error) => void = () => undefined) {
  const randomBytes = (length: number) => random.bytes(length);
  return openLog({ disk, dataKey: new Uint8Array(32), segmentBytes: 4096, randomBytes, onFatal });
}

export interface TestMember {
  readonly log: RaftDriver;
  readonly store: Store;
  readonly machine: StoreStateMachine;
  readonly disk: SimulatedDisk;
  readonly fatal: Error[];
  readonly logger: MemoryLog;
}

/** A cluster of Raft drivers with simulated disks and a manual clock. */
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
    shouldBootstrap = id === 'n1',
    overrides: Partial<RaftDriverOptions> = {},
  ): Promise<TestMember> {
    const random = new SeededRandom(this.#seed++);
    const store = new Store();
    const machine = new StoreStateMachine(store, nextTurn);
    const fatal: Error[] = [];
    const logger = new MemoryLog();
    const onFatal = (error: Error) => fatal.push(error);
    const wal = await openWal(disk, random, onFatal);
    const log = await RaftDriver.open({
      id,
      wal: wal.log,
      recovered: wal.recovered,
      machine,
      transport: this.network.transport(id),
      shouldBootstrap,
      snapshotInterval: () => this.#limits.interval,
      entriesForSlowFollowers: () => this.#limits.slowFollowers,
      clock: this.clock,
      random,
      nextTurn,
      log: logger,
      onFatal,
      ...overrides,
    });
    const member = { log, store, machine, disk, fatal, logger };
    this.members.set(id, member);
    return member;
  }

  /** Advances virtual time tick by tick and runs the work that each tick triggers. */
  async advance(ms: number): Promise<void> {
    for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += TICK_MS) {
      this.clock.advance(TICK_MS);
      await settle(12);
    }
  }

  /** Proposes a membership change on `leader` and advances time until it is committed. */
  async changeMember(leader: string, member: string, membership: MemberChange['membership']): Promise<void> {
    const { log } = this.get(leader);
    for (let attempt = 0; attempt < 100; attempt++) {
      try {
        if (log.changeMembers([{ member, membership }]) <= log.status().committed) return;
      } catch (error) {
        // Another change is in progress, or the member has not caught up.
        if (!isRetryable(error)) throw error;
      }
      await this.advance(TICK_MS);
    }
    throw new Error(`timed out changing member ${member} to ${membership}`);
  }

  get(id: string): TestMember {
    const member = this.members.get(id);
    if (member === undefined) throw new Error(`unknown member ${id}`);
    return member;
  }

  /** Advances time until the promise settles. */
  async waitFor<T>(promise: Promise<T>, timeoutMs = 30_000): Promise<T> {
    let isSettled = false;
    const onSettled = () => {
      isSettled = true;
    };
    promise.then(onSettled, onSettled);
    await settle(12);
    for (let elapsedMs = 0; !isSettled && elapsedMs < timeoutMs; elapsedMs += TICK_MS) await this.advance(TICK_MS);
    if (!isSettled) throw new Error(`the promise did not settle within ${timeoutMs} ms`);
    return promise;
  }

  leader(): string | undefined {
    for (const [id, { log }] of this.members) if (log.leadership().role === 'leader') return id;
    return undefined;
  }
}
