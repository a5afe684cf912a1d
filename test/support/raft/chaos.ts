import { assert } from '../../../src/base/index.ts';
import { isMember } from '../../../src/raft/configuration.ts';
import type { Raft } from '../../../src/raft/raft.ts';
import type { Settings } from '../../../src/raft/settings.ts';
import { SeededRandom } from '../base/seeded-random.ts';
import { Cluster } from './cluster.ts';
import type { RaftClass, SimulatedMember } from './simulated-member.ts';

/** Limits that are small enough for a few entries to fill every window. */
const SMALL_LIMITS: Partial<Settings> = {
  electionTicks: 3,
  jitterTicks: 2,
  retryTicks: 1,
  appendBytes: 8,
  inFlightMessages: 3,
  inFlightBytes: 30,
  uncommittedBytes: 60,
  unappliedBytes: 20,
  chunksInFlight: 2,
  snapshotsInFlight: 1,
  retainedBytes: 40,
};

const VOTERS = ['n1', 'n2', 'n3'];
const SPARE = ['n4', 'n5'];
/** The number of fault kinds in `#injectFault`. */
const FAULT_KINDS = 10;

/**
 * A randomized test run. It injects a series of faults, then heals them all and checks that the cluster recovers.
 * Throws on an invariant violation.
 */
export class Chaos {
  readonly #random: SeededRandom;
  readonly #cluster: Cluster;
  /** Members whose clocks are stopped. A frozen leader does not notice that it should step down. */
  readonly #frozen = new Set<string>();
  /**
   * The fault kinds enabled in this run. Repeating a few kinds finds more bugs than using each once (swarm testing;
   * Groce, 2012).
   */
  readonly #kinds: readonly number[];
  #commands = 0;

  constructor(seed: number, raftClass?: RaftClass) {
    this.#random = new SeededRandom(seed);
    const random = new SeededRandom(seed + 2 ** 16);
    this.#cluster = new Cluster({ voters: VOTERS, random, settings: SMALL_LIMITS, ...(raftClass && { raftClass }) });
    for (const id of SPARE) this.#cluster.add(id);
    this.#kinds = Array.from({ length: 5 }, () => this.#random.below(FAULT_KINDS));
    for (const id of VOTERS) if (this.#withProbability(50)) this.#cluster.slowDisks.add(id);
  }

  run(faults: number): void {
    this.#cluster.start();
    this.#advance(4);
    for (let fault = 0; fault < faults; fault++) {
      this.#injectFault();
      this.#advance(1 + this.#random.below(10));
    }
    this.#healAndVerify();
  }

  #withProbability(percent: number): boolean {
    return this.#random.below(100) < percent;
  }

  #pick<T>(items: readonly T[]): T | undefined {
    return items[this.#random.below(items.length)];
  }

  #injectFault(): void {
    const cluster = this.#cluster;
    const members = [...cluster.members.values()];
    // Faults on the leader are the most interesting.
    const member = (this.#withProbability(50) ? cluster.leader : undefined) ?? this.#pick(members);
    assert(member, 'the cluster must have a member');
    const { id, isRunning } = member;
    const finished = this.#random.below(3);
    const faults: Array<() => unknown> = [
      () => this.#partition(id),
      () => this.#partition(id),
      () => this.#frozen.add(id),
      () => cluster.slowDisks.add(id),
      () => isRunning && cluster.crash(id, finished),
      () => isRunning && [cluster.crash(id, finished), member.start()],
      () => members.map((other) => other.isRunning && [cluster.crash(other.id, this.#random.below(3)), other.start()]),
      () => members.map((other) => other.takeSnapshot(this.#random.below(4))),
      () => this.#withLeader((leader) => leader.drive((raft) => this.#changeMembers(raft))),
      () => this.#withLeader((leader) => leader.drive((raft) => raft.transferLeadership())),
    ];
    assert(faults.length === FAULT_KINDS, 'FAULT_KINDS must match the number of faults', { count: faults.length });
    // Half of the time, heal faults instead.
    if (this.#withProbability(50)) faults[this.#pick(this.#kinds) ?? 0]?.();
    else this.#healFaults(members);
  }

  #healFaults(members: readonly SimulatedMember[]): void {
    const cluster = this.#cluster;
    if (this.#withProbability(70)) cluster.blockedLinks.clear();
    if (this.#withProbability(70)) this.#frozen.clear();
    if (this.#withProbability(30)) cluster.slowDisks.clear();
    for (const member of members) if (!member.isRunning && this.#withProbability(70)) member.start();
  }

  /** Partitions a member from the rest, alone or with one companion, in one or both directions. */
  #partition(id: string): void {
    const { blockedLinks, members } = this.#cluster;
    const companion = this.#pick([...members.keys()]);
    const direction = this.#random.below(4);
    if (direction === 3 && companion !== undefined) {
      // A partial partition: these two cannot reach each other, but all others reach both.
      blockedLinks.add(`${id}→${companion}`).add(`${companion}→${id}`);
      return;
    }
    const isIsolated = this.#withProbability(50);
    for (const other of members.keys()) {
      if (other === id || (!isIsolated && other === companion)) continue;
      if (direction !== 1) blockedLinks.add(`${id}→${other}`);
      if (direction !== 2) blockedLinks.add(`${other}→${id}`);
    }
  }

  /** Runs rounds of random reads, proposals, ticks, disk writes and message deliveries. */
  #advance(rounds: number): void {
    const cluster = this.#cluster;
    for (let round = 0; round < rounds; round++) {
      for (const member of cluster.members.values()) {
        if (!member.isRunning) continue;
        if (this.#withProbability(30)) member.read();
        if (!this.#frozen.has(member.id) && this.#withProbability(80)) member.drive((raft) => raft.tick());
        if (this.#withProbability(50)) member.finishWrite();
        if (this.#withProbability(30)) member.storeChunks();
      }
      if (this.#withProbability(60)) this.#withLeader((leader) => leader.propose(`c${++this.#commands}`));
      for (let count = cluster.network.length + 10; count > 0 && cluster.network.length > 0; count--) this.#deliver();
    }
  }

  /**
   * Runs an action on a member that considers itself the leader. A `RucheError` is expected; any other error is a bug.
   */
  #withLeader(action: (leader: SimulatedMember) => void): void {
    const leader = this.#pick([...this.#cluster.members.values()].filter(({ raft }) => raft?.role === 'leader'));
    try {
      if (leader !== undefined) action(leader);
    } catch (error) {
      if (!isRucheError(error)) throw error;
    }
  }

  /** Delivers one message, usually in order. Some are delayed, duplicated or dropped. */
  #deliver(): void {
    const { network } = this.#cluster;
    const at = this.#withProbability(10) ? this.#random.below(network.length) : 0;
    const [message] = this.#withProbability(3) ? network.slice(at, at + 1) : network.splice(at, 1);
    if (message !== undefined && !this.#withProbability(2)) this.#cluster.deliver(message);
  }

  #changeMembers(raft: Raft): void {
    const { configuration } = raft.status;
    const learner = this.#pick(configuration.learners);
    const outsider = this.#pick([...VOTERS, ...SPARE].filter((id) => !isMember(configuration, id)));
    const voter = this.#pick(configuration.voters);
    if (outsider !== undefined && this.#withProbability(50))
      raft.changeMembers([{ member: outsider, membership: 'learner' }]);
    else {
      const isJoint = this.#withProbability(50);
      const isPromotion = learner !== undefined && (isJoint || this.#withProbability(60));
      const isRemoval = voter !== undefined && (isJoint || !isPromotion);
      raft.changeMembers([
        ...(isPromotion ? [{ member: learner, membership: 'voter' } as const] : []),
        ...(isRemoval ? [{ member: voter, membership: this.#withProbability(50) ? 'none' : 'learner' } as const] : []),
      ]);
    }
  }

  #healAndVerify(): void {
    const cluster = this.#cluster;
    cluster.blockedLinks.clear();
    cluster.slowDisks.clear();
    for (const member of cluster.members.values()) {
      if (!member.isRunning) member.start();
      while (member.writing.length > 0) member.finishWrite();
      member.storeChunks();
    }
    cluster.settle();
    cluster.tick(30);
    const { leader } = cluster;
    assert(leader, 'liveness: a healed cluster must elect a leader', { statuses: this.#statuses() });
    leader.propose('end');
    cluster.tick(10);
    const { configuration } = leader.running.status;
    for (const member of cluster.members.values()) {
      if (!isMember(configuration, member.id)) continue;
      const isCaughtUp = member.commands.at(-1) === 'end' && member.pendingReads === 0;
      assert(isCaughtUp, 'liveness: every member must apply every entry and complete every read', {
        id: member.id,
        reads: member.pendingReads,
        statuses: this.#statuses(),
      });
    }
  }

  #statuses(): readonly unknown[] {
    return [...this.#cluster.members].map(([id, { raft }]) => ({ id, ...raft?.status }));
  }
}

/** Compares by name, because a mutant build has its own copy of the class. */
function isRucheError(error: unknown): boolean {
  return error instanceof Error && error.name === 'RucheError';
}
