import { assert, type Random } from '../../../src/base/index.ts';
import { type Configuration, encodeConfiguration } from '../../../src/raft/configuration.ts';
import type { Entry, MemberId } from '../../../src/raft/entry.ts';
import type { Message } from '../../../src/raft/messages.ts';
import { Raft } from '../../../src/raft/raft.ts';
import type { Settings } from '../../../src/raft/settings.ts';
import { SeededRandom } from '../base/seeded-random.ts';
import { Observer } from './observer.ts';
import { type RaftMaker, SimulatedMember } from './simulated-member.ts';

export interface ClusterOptions {
  readonly voters: readonly MemberId[];
  /** One for all, or one for each. */
  readonly random?: Random | ((id: MemberId) => Random);
  readonly settings?: Partial<Settings>;
  readonly maker?: RaftMaker;
  readonly note?: (id: MemberId, what: string) => void;
}

/** Members on simulated disks and a simulated network. Whoever drives it says when messages arrive and when ticks go by. */
export class Cluster {
  readonly members = new Map<MemberId, SimulatedMember>();
  readonly observer = new Observer();
  /** Sent, and not arrived. */
  readonly network: Message[] = [];
  /** Pairs `from→to` over which nothing goes. */
  readonly cuts = new Set<string>();
  readonly slowDisks = new Set<MemberId>();
  onDeliver: (message: Message) => void = () => undefined;
  readonly #options: ClusterOptions;
  readonly #random: (id: MemberId) => Random;

  constructor(options: ClusterOptions) {
    this.#options = options;
    const random = options.random ?? new SeededRandom(1);
    this.#random = typeof random === 'function' ? random : () => random;
    const { voters } = options;
    const bytes = encodeConfiguration({ voters, learners: [], outgoingVoters: [] } satisfies Configuration);
    const first: Entry = { index: 1, term: 1, kind: 'configuration', bytes };
    for (const id of voters) this.add(id, [first]);
  }

  /** A machine that may become a member: it knows of nobody. */
  add(id: MemberId, entries: readonly Entry[] = []): SimulatedMember {
    const { maker = Raft, settings = {}, note = () => undefined } = this.#options;
    const hardState = entries.length === 0 ? undefined : { term: 1, vote: '', commit: 1 };
    const seams = {
      maker,
      observer: this.observer,
      random: this.#random(id),
      settings,
      send: (message: Message) => void this.network.push(message),
      note,
      isDiskFast: (of: MemberId) => !this.slowDisks.has(of),
    };
    const member = new SimulatedMember(id, seams, entries, hardState);
    this.members.set(id, member);
    return member;
  }

  start(): void {
    for (const member of this.members.values()) member.start();
  }

  get(id: MemberId): SimulatedMember {
    const member = this.members.get(id);
    assert(member, 'the member is known', { id });
    return member;
  }

  /** The running leader of the highest term. */
  get leader(): SimulatedMember | undefined {
    let best: SimulatedMember | undefined;
    for (const member of this.members.values()) {
      if (member.raft?.role !== 'leader') continue;
      if (best === undefined || member.raft.term > best.running.term) best = member;
    }
    return best;
  }

  /** Delivers a message, or loses it where nothing goes. */
  deliver(message: Message): void {
    const member = this.members.get(message.to);
    if (member === undefined || this.cuts.has(`${message.from}→${message.to}`)) return;
    this.onDeliver(message);
    member.turn((raft) => raft.step(message));
  }

  /** Delivers what is on its way, in order, with all that comes of it. */
  settle(): void {
    for (let count = 0; this.network.length > 0; count++) {
      assert(count < 100_000, 'a cluster comes to rest between two ticks', { next: this.network[0] });
      const message = this.network.shift();
      if (message !== undefined) this.deliver(message);
    }
  }

  /** Time goes by for everybody, and messages take less than a tick. */
  tick(ticks: number): void {
    for (let tick = 0; tick < ticks; tick++) {
      for (const member of this.members.values()) {
        member.turn((raft) => raft.tick());
        this.settle();
      }
    }
  }

  /** `finished` writes reach the disk, and nobody hears of it. */
  crash(id: MemberId, finished = 0): void {
    this.get(id).crash(finished);
    for (const other of this.members.values()) other.turn((raft) => raft.disconnected(id));
  }
}
