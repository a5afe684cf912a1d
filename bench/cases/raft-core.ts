import { type Message, Raft, soleMember } from '../../src/raft/index.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import type { Bench, BenchOptions } from '../runner/bench.ts';
import { type Result, summarise } from '../runner/statistics.ts';

const COMMAND = new Uint8Array(256);
const MEMBERS = ['n1', 'n2', 'n3'] as const;
const ROUNDS = 20;
const QUICK_ROUNDS = 5;
/** Entries of one round: about 0.1 s. */
const ENTRIES = 30_000;
/** Entries between two snapshots, as the daemon makes them. */
const SNAPSHOT_ENTRIES = 10_000;

/** What consensus costs without disk, network and state machine. */
export const bench: Bench = {
  name: 'raft-core',
  about:
    '3 members in one thread, 256 B commands, disks and network in memory: entries applied by all in a second of processor time',
  async *run({ quick, host, only, progress, signal }: BenchOptions): AsyncIterable<Result> {
    if (host !== undefined) return;
    for (const together of [1, 16, 256]) {
      const name = `${together} proposals a turn`;
      if (only !== undefined && !name.includes(only)) continue;
      progress(name);
      const cluster = new MemoryCluster();
      const commands = Array.from({ length: together }, () => COMMAND);
      const samples: number[] = [];
      for (let round = -1; round < (quick ? QUICK_ROUNDS : ROUNDS) && !signal.aborted; round++) {
        const before = process.cpuUsage();
        for (let entries = 0; entries < ENTRIES; entries += together) cluster.commit(commands);
        const { system, user } = process.cpuUsage(before);
        if (round >= 0) samples.push((ENTRIES * 1_000_000) / (system + user));
      }
      yield summarise({ bench: 'raft-core', case: name, unit: '1/s' }, samples);
    }
  },
};

class MemoryCluster {
  readonly #members = new Map<string, Raft>();
  readonly #network: Message[] = [];
  readonly #leader: Raft;
  #sinceSnapshot = 0;

  constructor() {
    const nothing = { hardState: undefined, snapshot: undefined, entries: [] };
    for (const id of MEMBERS) {
      const { entry, hardState } = soleMember(id, nothing);
      const persisted = id === 'n1' ? { ...nothing, entries: [entry], hardState } : nothing;
      this.#members.set(id, new Raft({ id, random: new SeededRandom(1) }, persisted));
    }
    const leader = this.#members.get('n1');
    if (leader === undefined) throw new Error('n1 is a member');
    this.#leader = leader;
    this.#settle();
    for (const part of ['learner', 'voter'] as const) {
      for (const member of ['n2', 'n3']) {
        leader.changeMembers([{ member, part }]);
        this.#settle();
      }
    }
  }

  commit(commands: readonly Uint8Array[]): void {
    this.#leader.propose(commands);
    this.#settle();
    this.#sinceSnapshot += commands.length;
    if (this.#sinceSnapshot < SNAPSHOT_ENTRIES) return;
    this.#sinceSnapshot = 0;
    for (const raft of this.#members.values()) {
      const snapshot = raft.snapshotAt(raft.status.applied);
      if (snapshot !== undefined) raft.snapshotStored(snapshot, 500);
    }
  }

  #settle(): void {
    for (const raft of this.#members.values()) this.#turn(raft);
    while (this.#network.length > 0) {
      for (const message of this.#network.splice(0)) this.#members.get(message.to)?.step(message);
      for (const raft of this.#members.values()) this.#turn(raft);
    }
  }

  #turn(raft: Raft): void {
    for (;;) {
      const { committed, messages, persist } = raft.takeEffects();
      this.#network.push(...messages);
      const last = committed.at(-1);
      if (last !== undefined) raft.applied(last.index);
      const batch = persist.at(-1);
      if (batch === undefined) return;
      raft.persisted(batch.number);
    }
  }
}
