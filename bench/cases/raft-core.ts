import { type Message, Raft, singleMemberBootstrap } from '../../src/raft/index.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import type { Bench, BenchOptions } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';

const COMMAND = new Uint8Array(256);
const MEMBERS = ['n1', 'n2', 'n3'] as const;
const ROUNDS = 20;
const QUICK_ROUNDS = 5;
/** Entries per round. A round takes about 0.1 s. */
const ENTRIES = 30_000;
/** Entries between snapshots, the same as in the daemon. */
const SNAPSHOT_ENTRIES = 10_000;

/** Measures the cost of consensus, excluding the disk, the network and the state machine. */
export const bench: Bench = {
  name: 'raft-core',
  description:
    '3 members on one thread with 256 B commands, in-memory disks and network; entries applied by all members per CPU second',
  async *run({ quick, only, progress, signal }: BenchOptions): AsyncIterable<Result> {
    for (const batchSize of [1, 16, 256]) {
      const name = `${batchSize} proposals per batch`;
      if (only !== undefined && !name.includes(only)) continue;
      progress(name);
      const cluster = new MemoryCluster();
      const commands = Array.from({ length: batchSize }, () => COMMAND);
      const samples: number[] = [];
      for (let round = -1; round < (quick ? QUICK_ROUNDS : ROUNDS) && !signal.aborted; round++) {
        const before = process.cpuUsage();
        for (let entries = 0; entries < ENTRIES; entries += batchSize) cluster.commit(commands);
        const { system, user } = process.cpuUsage(before);
        if (round >= 0) samples.push((ENTRIES * 1_000_000) / (system + user));
      }
      yield summarize({ bench: 'raft-core', case: name, unit: '1/s' }, samples);
    }
  },
};

class MemoryCluster {
  readonly #members = new Map<string, Raft>();
  readonly #network: Message[] = [];
  readonly #leader: Raft;
  #sinceSnapshot = 0;

  constructor() {
    const emptyState = { hardState: undefined, snapshot: undefined, entries: [] };
    for (const id of MEMBERS) {
      const { entry, hardState } = singleMemberBootstrap(id, emptyState);
      const persisted = id === 'n1' ? { ...emptyState, entries: [entry], hardState } : emptyState;
      this.#members.set(id, new Raft({ id, random: new SeededRandom(1) }, persisted));
    }
    const leader = this.#members.get('n1');
    if (leader === undefined) throw new Error('member n1 is missing');
    this.#leader = leader;
    this.#settle();
    for (const membership of ['learner', 'voter'] as const) {
      for (const member of ['n2', 'n3']) {
        leader.changeMembers([{ member, membership }]);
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
    for (const raft of this.#members.values()) this.#processEffects(raft);
    while (this.#network.length > 0) {
      for (const message of this.#network.splice(0)) this.#members.get(message.to)?.step(message);
      for (const raft of this.#members.values()) this.#processEffects(raft);
    }
  }

  #processEffects(raft: Raft): void {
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
