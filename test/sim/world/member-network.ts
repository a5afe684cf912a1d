import type { Cancel, Random } from '../../../src/base/index.ts';
import type { NodeId } from '../../../src/model/index.ts';
import type { MemberChannel, MemberListener, MemberTransport } from '../../../src/replication/index.ts';
import { ms, type Process, type Timeline } from '../virtual/index.ts';
import { Channel } from './channel.ts';
import type { Link } from './link.ts';

/** Time until a connection that has stopped delivering is closed and reestablished. */
const DEAD_CONNECTION_TIMEOUT = ms(5_000);

interface MemberEndpoint {
  readonly id: NodeId;
  readonly process: Process;
  readonly link: Link;
  listener: MemberListener | undefined;
  /** Outgoing connections by channel and receiver. This avoids building a string key for every heartbeat. */
  readonly outgoing: Readonly<Record<MemberChannel, Map<MemberEndpoint, MemberConnection>>>;
}

interface MemberConnection {
  readonly from: MemberEndpoint;
  readonly to: MemberEndpoint;
  readonly channelName: MemberChannel;
  readonly channel: Channel;
}

export interface MemberNetworkOptions {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly count: (name: string) => void;
}

/**
 * Simulates the Raft network between managers, with one connection per channel and direction. Link faults apply to it.
 */
export class MemberNetwork {
  readonly #options: MemberNetworkOptions;
  readonly #members = new Map<string, MemberEndpoint>();
  readonly #connections = new Map<string, MemberConnection>();
  /** Number of active faults that block each pair of sender and receiver. */
  readonly #blocks = new Map<string, number>();

  constructor(options: MemberNetworkOptions) {
    this.#options = options;
  }

  /** Returns the transport for a starting manager, replacing any previous instance with the same ID. */
  join(id: NodeId, process: Process, link: Link): MemberTransport {
    this.#leave(id);
    const member: MemberEndpoint = {
      id,
      process,
      link,
      listener: undefined,
      outgoing: { control: new Map(), bulk: new Map() },
    };
    this.#members.set(id, member);
    return {
      send: (to, channelName, message) => this.#send(member, to, channelName, message),
      listen: (listener) => {
        member.listener = listener;
        return () => {
          member.listener = undefined;
          if (this.#members.get(id) === member) this.#leave(id);
        };
      },
    };
  }

  /** Resets the connections of a process that has exited, as its host's kernel would. */
  reset(process: Process): void {
    for (const { id, process: memberProcess } of [...this.#members.values()])
      if (memberProcess === process) this.#leave(id);
  }

  /** Breaks all connections that use the link. */
  disconnect(link: Link): void {
    for (const [key, { from, to }] of [...this.#connections])
      if (from.link === link || to.link === link) this.#break(key);
  }

  /** Drops all messages from one member to another. The returned function removes the block and forces a reconnect. */
  block(from: NodeId, to: NodeId): Cancel {
    const pair = `${from} ${to}`;
    this.#blocks.set(pair, (this.#blocks.get(pair) ?? 0) + 1);
    return () => {
      const remaining = (this.#blocks.get(pair) ?? 1) - 1;
      if (remaining > 0) {
        this.#blocks.set(pair, remaining);
        return;
      }
      this.#blocks.delete(pair);
      for (const channelName of ['control', 'bulk']) this.#break(`${pair} ${channelName}`);
    };
  }

  #leave(id: string): void {
    const member = this.#members.get(id);
    if (member === undefined) return;
    this.#members.delete(id);
    for (const [key, { from, to }] of [...this.#connections]) if (from === member || to === member) this.#break(key);
  }

  #send(from: MemberEndpoint, toId: string, channelName: MemberChannel, bytes: Uint8Array): void {
    const to = this.#members.get(toId);
    if (to === undefined) {
      this.#options.count('member message to unknown peer');
      return;
    }
    const connection = from.outgoing[channelName].get(to) ?? this.#getOrConnect(from, to, channelName);
    if (this.#blocks.size > 0 && this.#blocks.has(`${from.id} ${toId}`)) {
      this.#options.count('member message dropped');
      return;
    }
    connection.channel.send({ kind: 'message', bytes });
  }

  #getOrConnect(from: MemberEndpoint, to: MemberEndpoint, channelName: MemberChannel): MemberConnection {
    const key = `${from.id} ${to.id} ${channelName}`;
    const existing = this.#connections.get(key);
    if (existing !== undefined) return existing;
    const { timeline, random, count } = this.#options;
    const onFault = (name: 'lost' | 'duplicated' | 'blocked') => {
      count(`member message ${name}`);
      if (name !== 'lost') return;
      timeline.after(DEAD_CONNECTION_TIMEOUT, () => {
        if (this.#connections.get(key) === connection) this.#break(key);
      });
    };
    const channel = new Channel(
      { timeline, random, from: from.link, to: to.link, receiver: to.process, onFault },
      (item) => {
        if (item.kind === 'message') to.listener?.received(from.id, item.bytes);
      },
    );
    const connection = { from, to, channelName, channel };
    from.outgoing[channelName].set(to, connection);
    this.#connections.set(key, connection);
    return connection;
  }

  #break(key: string): void {
    const connection = this.#connections.get(key);
    if (connection === undefined) return;
    this.#connections.delete(key);
    const { from, to, channelName } = connection;
    from.outgoing[channelName].delete(to);
    from.process.post(() => from.listener?.disconnected(to.id));
    to.process.post(() => to.listener?.disconnected(from.id));
  }
}
