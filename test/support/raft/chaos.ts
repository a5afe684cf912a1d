import { assert } from '../../../src/base/index.ts';
import { isMember } from '../../../src/raft/configuration.ts';
import type { Raft } from '../../../src/raft/raft.ts';
import type { Settings } from '../../../src/raft/settings.ts';
import { SeededRandom } from '../base/seeded-random.ts';
import { Cluster } from './cluster.ts';
import type { RaftMaker, SimulatedMember } from './simulated-member.ts';

/** Small enough that a few entries fill every window. */
const TIGHT: Partial<Settings> = {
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
/** Kinds of trouble in `#makeTrouble`. */
const KINDS = 10;

/**
 * A short life of a cluster in which everything goes wrong that may, one trouble after the other, then a quiet end in which it must come to
 * itself. Throws where a promise is broken.
 */
export class Chaos {
  readonly #random: SeededRandom;
  readonly #cluster: Cluster;
  /** Members whose clock stands still: a leader among them does not notice that its time is over. */
  readonly #frozen = new Set<string>();
  /** The kinds of trouble that this life has: a few that come again and again meet more than many that come once (Groce, 2012). */
  readonly #kinds: readonly number[];
  #commands = 0;

  constructor(seed: number, maker?: RaftMaker) {
    this.#random = new SeededRandom(seed);
    const random = new SeededRandom(seed + 2 ** 16);
    this.#cluster = new Cluster({ voters: VOTERS, random, settings: TIGHT, ...(maker && { maker }) });
    for (const id of SPARE) this.#cluster.add(id);
    this.#kinds = Array.from({ length: 5 }, () => this.#random.below(KINDS));
    for (const id of VOTERS) if (this.#chance(50)) this.#cluster.slowDisks.add(id);
  }

  play(troubles: number): void {
    this.#cluster.start();
    this.#goOn(4);
    for (let trouble = 0; trouble < troubles; trouble++) {
      this.#makeTrouble();
      this.#goOn(1 + this.#random.below(10));
    }
    this.#calmDown();
  }

  #chance(percent: number): boolean {
    return this.#random.below(100) < percent;
  }

  #one<T>(items: readonly T[]): T | undefined {
    return items[this.#random.below(items.length)];
  }

  #makeTrouble(): void {
    const cluster = this.#cluster;
    const members = [...cluster.members.values()];
    // What happens to leaders matters most.
    const member = (this.#chance(50) ? cluster.leader : undefined) ?? this.#one(members);
    assert(member, 'there is a member');
    const { id, isRunning } = member;
    const finished = this.#random.below(3);
    const troubles: Array<() => unknown> = [
      () => this.#cut(id),
      () => this.#cut(id),
      () => this.#frozen.add(id),
      () => cluster.slowDisks.add(id),
      () => isRunning && cluster.crash(id, finished),
      () => isRunning && [cluster.crash(id, finished), member.start()],
      () => members.map((one) => one.isRunning && [cluster.crash(one.id, this.#random.below(3)), one.start()]),
      () => members.map((one) => one.takeSnapshot(this.#random.below(4))),
      () => this.#ask((leader) => leader.turn((raft) => this.#changeMembers(raft))),
      () => this.#ask((leader) => leader.turn((raft) => raft.transferLeadership())),
    ];
    assert(troubles.length === KINDS, 'each kind of trouble may be drawn', { count: troubles.length });
    // Half of the time one ends instead.
    if (this.#chance(50)) troubles[this.#one(this.#kinds) ?? 0]?.();
    else this.#endTrouble(members);
  }

  #endTrouble(members: readonly SimulatedMember[]): void {
    const cluster = this.#cluster;
    if (this.#chance(70)) cluster.cuts.clear();
    if (this.#chance(70)) this.#frozen.clear();
    if (this.#chance(30)) cluster.slowDisks.clear();
    for (const member of members) if (!member.isRunning && this.#chance(70)) member.start();
  }

  /** Takes a member out, with another or alone, in both directions or in one. */
  #cut(id: string): void {
    const { cuts, members } = this.#cluster;
    const friend = this.#one([...members.keys()]);
    const direction = this.#random.below(4);
    if (direction === 3 && friend !== undefined) {
      // A bridge: the two do not see each other, and all others see both.
      cuts.add(`${id}→${friend}`).add(`${friend}→${id}`);
      return;
    }
    const isAlone = this.#chance(50);
    for (const other of members.keys()) {
      if (other === id || (!isAlone && other === friend)) continue;
      if (direction !== 1) cuts.add(`${id}→${other}`);
      if (direction !== 2) cuts.add(`${other}→${id}`);
    }
  }

  /** Clients write and read, clocks tick, disks and the network do their work or fail to. */
  #goOn(rounds: number): void {
    const cluster = this.#cluster;
    for (let round = 0; round < rounds; round++) {
      for (const member of cluster.members.values()) {
        if (!member.isRunning) continue;
        if (this.#chance(30)) member.read();
        if (!this.#frozen.has(member.id) && this.#chance(80)) member.turn((raft) => raft.tick());
        if (this.#chance(50)) member.finishWrite();
        if (this.#chance(30)) member.storeChunks();
      }
      if (this.#chance(60)) this.#ask((leader) => leader.propose(`c${++this.#commands}`));
      for (let count = cluster.network.length + 10; count > 0 && cluster.network.length > 0; count--) this.#deliver();
    }
  }

  /** Asks one of those that believe they lead. Refusals are answers; whatever else is thrown is a bug. */
  #ask(act: (leader: SimulatedMember) => void): void {
    const leader = this.#one([...this.#cluster.members.values()].filter(({ raft }) => raft?.role === 'leader'));
    try {
      if (leader !== undefined) act(leader);
    } catch (error) {
      if (!isRefusal(error)) throw error;
    }
  }

  /** Mostly in order; some messages come late, twice or never. */
  #deliver(): void {
    const { network } = this.#cluster;
    const at = this.#chance(10) ? this.#random.below(network.length) : 0;
    const [message] = this.#chance(3) ? network.slice(at, at + 1) : network.splice(at, 1);
    if (message !== undefined && !this.#chance(2)) this.#cluster.deliver(message);
  }

  #changeMembers(raft: Raft): void {
    const { configuration } = raft.status;
    const learner = this.#one(configuration.learners);
    const outsider = this.#one([...VOTERS, ...SPARE].filter((id) => !isMember(configuration, id)));
    const voter = this.#one(configuration.voters);
    if (outsider !== undefined && this.#chance(50)) raft.changeMembers([{ member: outsider, part: 'learner' }]);
    else {
      const isJoint = this.#chance(50);
      const isPromotion = learner !== undefined && (isJoint || this.#chance(60));
      const isRemoval = voter !== undefined && (isJoint || !isPromotion);
      raft.changeMembers([
        ...(isPromotion ? [{ member: learner, part: 'voter' } as const] : []),
        ...(isRemoval ? [{ member: voter, part: this.#chance(50) ? 'none' : 'learner' } as const] : []),
      ]);
    }
  }

  #calmDown(): void {
    const cluster = this.#cluster;
    cluster.cuts.clear();
    cluster.slowDisks.clear();
    for (const member of cluster.members.values()) {
      if (!member.isRunning) member.start();
      while (member.writing.length > 0) member.finishWrite();
      member.storeChunks();
    }
    cluster.settle();
    cluster.tick(30);
    const { leader } = cluster;
    assert(leader, 'liveness: a whole cluster finds a leader', { statuses: this.#statuses() });
    leader.propose('end');
    cluster.tick(10);
    const { configuration } = leader.running.status;
    for (const member of cluster.members.values()) {
      if (!isMember(configuration, member.id)) continue;
      const isLevel = member.commands.at(-1) === 'end' && member.openReads === 0;
      assert(isLevel, 'liveness: every member gets every entry, every read an answer', {
        id: member.id,
        reads: member.openReads,
        statuses: this.#statuses(),
      });
    }
  }

  #statuses(): readonly unknown[] {
    return [...this.#cluster.members].map(([id, { raft }]) => ({ id, ...raft?.status }));
  }
}

/** By name: a core that was built anew has classes of its own. */
function isRefusal(error: unknown): boolean {
  return error instanceof Error && error.name === 'RucheError';
}
