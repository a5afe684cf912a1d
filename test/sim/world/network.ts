import { type Random, RucheError } from '../../../src/base/index.ts';
import {
  type AgentMessage,
  decodeAgentMessage,
  decodeManagerMessage,
  encodeAgentMessage,
  encodeManagerMessage,
  type ManagerConnection,
  type ManagerMessage,
  rpcError,
  type Transport,
} from '../../../src/rpc/index.ts';
import type { Process, Timeline } from '../virtual/index.ts';
import { Channel } from './channel.ts';
import { End } from './connection.ts';
import { arrival, type Link } from './link.ts';
import { messageText } from './message-text.ts';
import type { Seams } from './seams.ts';

/** A process and where its machine hangs on the network. */
export interface Endpoint {
  readonly process: Process;
  readonly link: Link;
}

export interface Listener extends Endpoint {
  readonly accept: (connection: ManagerConnection, peer: Link) => void;
}

export interface NetworkOptions {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly seams: Seams;
  readonly note: (who: string, what: string) => void;
  readonly count: (what: string) => void;
}

interface Wire {
  readonly agent: End<AgentMessage, ManagerMessage>;
  readonly manager: End<ManagerMessage, AgentMessage>;
  readonly links: readonly Link[];
}

/** The network between agents and managers: connections whose messages pass the real codecs and are late, lost or doubled by plan. */
export class Network {
  readonly #options: NetworkOptions;
  readonly #listeners = new Map<string, Listener>();
  #wires: Wire[] = [];

  constructor(options: NetworkOptions) {
    this.#options = options;
  }

  /** A manager serves at an address, until its process is gone or it says `unlisten`. */
  listen(address: string, listener: Listener): void {
    this.#listeners.delete(address);
    this.#listeners.set(address, listener);
  }

  unlisten(address: string): void {
    this.#listeners.delete(address);
  }

  /** How an agent reaches managers; `next` says which one the next time. */
  transport(agent: Endpoint, next: () => string): Transport {
    return {
      connect: (signal) => new Promise((resolve, reject) => this.#connect(agent, next(), signal, resolve, reject)),
    };
  }

  /** The process is gone and its machine tells the other sides; a machine without power tells nobody. */
  reset(process: Process): void {
    this.#forgetClosed();
    for (const { agent, manager } of this.#wires) {
      if (agent.process === process) manager.process.post(() => manager.end('connection reset by peer'));
      if (manager.process === process) agent.process.post(() => agent.end('connection reset by peer'));
    }
  }

  /** All connections over a link break, on both sides. */
  cut(link: Link): void {
    this.#forgetClosed();
    for (const { agent, manager, links } of this.#wires) {
      if (!links.includes(link) || links[0] === links[1]) continue;
      manager.process.post(() => manager.end('connection timed out'));
      agent.process.post(() => agent.end('connection timed out'));
    }
  }

  #connect(
    agent: Endpoint,
    address: string,
    signal: AbortSignal,
    resolve: (connection: End<AgentMessage, ManagerMessage>) => void,
    reject: (error: Error) => void,
  ): void {
    const { timeline, random } = this.#options;
    const target = this.#listeners.get(address)?.link ?? agent.link;
    timeline.at(arrival(agent.link, target, timeline.now, random), () => {
      const listener = this.#listeners.get(address);
      if (signal.aborted || !agent.process.isAlive) return;
      if (listener === undefined || !listener.process.isAlive) {
        agent.process.post(() => reject(rpcError('connection-refused', { address })));
        return;
      }
      listener.process.post(() => {
        const wire = this.#wire(agent, listener);
        try {
          listener.accept(wire.manager, agent.link);
        } catch (cause) {
          const error = cause instanceof RucheError ? cause : rpcError('connection-refused', { address, cause });
          agent.process.post(() => reject(error));
          return;
        }
        this.#wires.push(wire);
        timeline.at(arrival(listener.link, agent.link, timeline.now, random), () =>
          agent.process.post(() => resolve(wire.agent)),
        );
      });
    });
  }

  #wire(agent: Endpoint, manager: Endpoint): Wire {
    const { timeline, random, seams, note, count } = this.#options;
    const shared = { timeline, random, onFault: (what: string) => count(`message ${what}`) };
    const received = (direction: string, message: AgentMessage | ManagerMessage) => {
      count(`message ${message.kind}`);
      note(agent.link.name, `${direction} ${messageText(message)}`);
    };
    const up = new Channel({ ...shared, from: agent.link, to: manager.link, receiver: manager.process }, (item) =>
      managerEnd.receive(item),
    );
    const down = new Channel({ ...shared, from: manager.link, to: agent.link, receiver: agent.process }, (item) =>
      agentEnd.receive(item),
    );
    const agentEnd: Wire['agent'] = new End({
      process: agent.process,
      encode: encodeAgentMessage,
      decode: decodeManagerMessage,
      pass: seams.toManager,
      transmit: (item) => up.send(item),
      noteReceived: (message) => received('<-', message),
    });
    const managerEnd: Wire['manager'] = new End({
      process: manager.process,
      encode: encodeManagerMessage,
      decode: decodeAgentMessage,
      pass: seams.toAgent,
      transmit: (item) => down.send(item),
      noteReceived: (message) => received('->', message),
    });
    return { agent: agentEnd, manager: managerEnd, links: [agent.link, manager.link] };
  }

  #forgetClosed(): void {
    this.#wires = this.#wires.filter(({ agent, manager }) => !agent.isClosed || !manager.isClosed);
  }
}
