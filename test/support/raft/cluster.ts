import { assert, type Random } from '../../../src/base/index.ts';
import { type Configuration, encodeConfiguration, type MemberId } from '../../../src/raft/configuration.ts';
import type { Entry } from '../../../src/raft/entry.ts';
import type { Message } from '../../../src/raft/messages.ts';
import { Raft } from '../../../src/raft/raft.ts';
import type { Settings } from '../../../src/raft/settings.ts';
import { SeededRandom } from '../base/seeded-random.ts';
import { Observer } from './observer.ts';
import { type RaftClass, SimulatedMember } from './simulated-member.ts';

export interface ClusterOptions {
  readonly voters: readonly MemberId[];
  /** One shared source, or a function that returns one per member. */
  readonly random?: Random | ((id: MemberId) => Random);
  readonly settings?: Partial<Settings>;
  readonly raftClass?: RaftClass;
  readonly onEvent?: (id: MemberId, event: string) => void;
}

/** A Raft cluster on simulated disks and a simulated network. The test controls message delivery and ticks. */
export class Cluster {
  readonly members = new Map<MemberId, SimulatedMember>();
  readonly observer = new Observer();
  /** Messages in flight. */
  readonly network: Message[] = [];
  /** Blocked directions, as `from→to`. */
  readonly blockedLinks = new Set<string>();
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

  /** Adds a host. By default its log is empty, so it knows of no other members. */
  add(id: MemberId, entries: readonly Entry[] = []): SimulatedMember {
    const { raftClass = Raft, settings = {}, onEvent = () => undefined } = this.#options;
    const hardState = entries.length === 0 ? undefined : { term: 1, vote: '', commit: 1 };
    const options = {
      raftClass,
      observer: this.observer,
      random: this.#random(id),
      settings,
      send: (message: Message) => void this.network.push(message),
      onEvent,
      isDiskFast: (memberId: MemberId) => !this.slowDisks.has(memberId),
    };
    const member = new SimulatedMember(id, options, entries, hardState);
    this.members.set(id, member);
    return member;
  }

  start(): void {
    for (const member of this.members.values()) member.start();
  }

  get(id: MemberId): SimulatedMember {
    const member = this.members.get(id);
    assert(member, 'unknown member', { id });
    return member;
  }

  /** The running leader with the highest term. */
  get leader(): SimulatedMember | undefined {
    let best: SimulatedMember | undefined;
    for (const member of this.members.values()) {
      if (member.raft?.role !== 'leader') continue;
      if (best === undefined || member.raft.term > best.running.term) best = member;
    }
    return best;
  }

  /** Delivers a message, or drops it if its direction is blocked. */
  deliver(message: Message): void {
    const member = this.members.get(message.to);
    if (member === undefined || this.blockedLinks.has(`${message.from}→${message.to}`)) return;
    this.onDeliver(message);
    member.drive((raft) => raft.step(message));
  }

  /** Delivers messages in order until none are in flight. */
  settle(): void {
    for (let count = 0; this.network.length > 0; count++) {
      assert(count < 100_000, 'the cluster must become quiescent between two ticks', { next: this.network[0] });
      const message = this.network.shift();
      if (message !== undefined) this.deliver(message);
    }
  }

  /** Ticks every member. Messages are delivered within the same tick. */
  tick(ticks: number): void {
    for (let tick = 0; tick < ticks; tick++) {
      for (const member of this.members.values()) {
        member.drive((raft) => raft.tick());
        this.settle();
      }
    }
  }

  /** Crashes a member. Its first `finished` in-flight writes reach the disk without being acknowledged. */
  crash(id: MemberId, finished = 0): void {
    this.get(id).crash(finished);
    for (const other of this.members.values()) other.drive((raft) => raft.disconnected(id));
  }
}
