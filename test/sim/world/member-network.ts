import type { Cancel, Random } from '../../../src/base/index.ts';
import type { NodeId } from '../../../src/model/index.ts';
import type { MemberLane, MemberListener, MemberTransport } from '../../../src/replication/index.ts';
import { ms, type Process, type Timeline } from '../virtual/index.ts';
import { Channel } from './channel.ts';
import type { Link } from './link.ts';

/** When a connection on which nothing arrives any more is given up, and another one made. */
const SILENCE_NOTICED = ms(5_000);

interface Member {
  readonly id: NodeId;
  readonly process: Process;
  readonly link: Link;
  listener: MemberListener | undefined;
  /** Its wires by lane and receiver: heartbeats must not make a key each. */
  readonly out: Readonly<Record<MemberLane, Map<Member, Wire>>>;
}

interface Wire {
  readonly from: Member;
  readonly to: Member;
  readonly lane: MemberLane;
  readonly channel: Channel;
}

export interface MemberNetworkOptions {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly count: (what: string) => void;
}

/** The network between managers: a connection for each lane and direction, with the faults that the links have. */
export class MemberNetwork {
  readonly #options: MemberNetworkOptions;
  readonly #members = new Map<string, Member>();
  readonly #wires = new Map<string, Wire>();
  /** From whom to whom nothing passes, and how many faults say so. */
  readonly #silences = new Map<string, number>();

  constructor(options: MemberNetworkOptions) {
    this.#options = options;
  }

  /** The transport of a manager that starts; the one before it on its machine is gone. */
  join(id: NodeId, process: Process, link: Link): MemberTransport {
    this.#leave(id);
    const member: Member = { id, process, link, listener: undefined, out: { control: new Map(), bulk: new Map() } };
    this.#members.set(id, member);
    return {
      send: (to, lane, message) => this.#send(member, to, lane, message),
      listen: (listener) => {
        member.listener = listener;
        return () => {
          member.listener = undefined;
          if (this.#members.get(id) === member) this.#leave(id);
        };
      },
    };
  }

  /** The process is gone and its machine tells the others. */
  reset(process: Process): void {
    for (const { id, process: own } of [...this.#members.values()]) if (own === process) this.#leave(id);
  }

  /** All connections over a link break. */
  cut(link: Link): void {
    for (const [key, { from, to }] of [...this.#wires]) if (from.link === link || to.link === link) this.#break(key);
  }

  /** What one says to the other gets lost until the call that this gives; then they connect anew. */
  silence(from: NodeId, to: NodeId): Cancel {
    const pair = `${from} ${to}`;
    this.#silences.set(pair, (this.#silences.get(pair) ?? 0) + 1);
    return () => {
      const left = (this.#silences.get(pair) ?? 1) - 1;
      if (left > 0) {
        this.#silences.set(pair, left);
        return;
      }
      this.#silences.delete(pair);
      for (const lane of ['control', 'bulk']) this.#break(`${pair} ${lane}`);
    };
  }

  #leave(id: string): void {
    const left = this.#members.get(id);
    if (left === undefined) return;
    this.#members.delete(id);
    for (const [key, { from, to }] of [...this.#wires]) if (from === left || to === left) this.#break(key);
  }

  #send(from: Member, toId: string, lane: MemberLane, bytes: Uint8Array): void {
    const to = this.#members.get(toId);
    if (to === undefined) {
      this.#options.count('member message to nobody');
      return;
    }
    const wire = from.out[lane].get(to) ?? this.#wireOf(from, to, lane);
    if (this.#silences.size > 0 && this.#silences.has(`${from.id} ${toId}`)) {
      this.#options.count('member message unheard');
      return;
    }
    wire.channel.send({ kind: 'message', bytes });
  }

  #wireOf(from: Member, to: Member, lane: MemberLane): Wire {
    const key = `${from.id} ${to.id} ${lane}`;
    const known = this.#wires.get(key);
    if (known !== undefined) return known;
    const { timeline, random, count } = this.#options;
    const onFault = (what: 'lost' | 'doubled' | 'held') => {
      count(`member message ${what}`);
      if (what !== 'lost') return;
      timeline.after(SILENCE_NOTICED, () => {
        if (this.#wires.get(key) === wire) this.#break(key);
      });
    };
    const channel = new Channel(
      { timeline, random, from: from.link, to: to.link, receiver: to.process, onFault },
      (item) => {
        if (item.kind === 'message') to.listener?.received(from.id, item.bytes);
      },
    );
    const wire = { from, to, lane, channel };
    from.out[lane].set(to, wire);
    this.#wires.set(key, wire);
    return wire;
  }

  #break(key: string): void {
    const wire = this.#wires.get(key);
    if (wire === undefined) return;
    this.#wires.delete(key);
    const { from, to, lane } = wire;
    from.out[lane].delete(to);
    from.process.post(() => from.listener?.disconnected(to.id));
    to.process.post(() => to.listener?.disconnected(from.id));
  }
}
