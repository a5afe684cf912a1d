import { type Random, RucheError } from '../../../src/base/index.ts';
import type { NodeId } from '../../../src/model/index.ts';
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
import { ConnectionEnd } from './connection.ts';
import { formatMessage } from './format-message.ts';
import { arrivalTime, type Link } from './link.ts';
import type { Seams } from './seams.ts';

/** A new connection costs a manager as much as this many messages. */
const HANDSHAKE_WEIGHT = 10;

/** A process and the network link of its host. */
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
  readonly trace: (source: string, text: string) => void;
  readonly count: (text: string) => void;
}

interface ConnectionPair {
  readonly agent: ConnectionEnd<AgentMessage, ManagerMessage>;
  readonly manager: ConnectionEnd<ManagerMessage, AgentMessage>;
  readonly links: readonly Link[];
}

/**
 * Simulates the network between agents and managers. Messages use the real codecs and can be delayed, lost or
 * duplicated by faults.
 */
export class Network {
  readonly #options: NetworkOptions;
  readonly #listeners = new Map<string, Listener>();
  #pairs: ConnectionPair[] = [];

  constructor(options: NetworkOptions) {
    this.#options = options;
  }

  /** Registers a manager at an address until its process exits or `unlisten` is called. */
  listen(address: string, listener: Listener): void {
    this.#listeners.delete(address);
    this.#listeners.set(address, listener);
  }

  unlisten(address: string): void {
    this.#listeners.delete(address);
  }

  /** Returns an agent's transport. `next` selects the manager for each connection attempt. */
  transport(agent: Endpoint, next: (suggested?: NodeId) => string): Transport {
    return {
      connect: (signal, suggested) =>
        new Promise((resolve, reject) => this.#connect(agent, next(suggested), signal, resolve, reject)),
    };
  }

  /** Resets the connections of a process that has exited, as its host's kernel would. Not called after a power loss. */
  reset(process: Process): void {
    this.#pruneClosed();
    for (const { agent, manager } of this.#pairs) {
      if (agent.process === process) manager.process.post(() => manager.markClosed('connection reset by peer', true));
      if (manager.process === process) agent.process.post(() => agent.markClosed('connection reset by peer', true));
    }
  }

  /** Breaks both ends of every connection that uses the link. */
  disconnect(link: Link): void {
    this.#pruneClosed();
    for (const { agent, manager, links } of this.#pairs) {
      if (!links.includes(link) || links[0] === links[1]) continue;
      manager.process.post(() => manager.markClosed('connection timed out'));
      agent.process.post(() => agent.markClosed('connection timed out'));
    }
  }

  #connect(
    agent: Endpoint,
    address: string,
    signal: AbortSignal,
    resolve: (connection: ConnectionEnd<AgentMessage, ManagerMessage>) => void,
    reject: (error: Error) => void,
  ): void {
    const { timeline, random } = this.#options;
    const target = this.#listeners.get(address)?.link ?? agent.link;
    timeline.at(arrivalTime(agent.link, target, timeline.now, random), () => {
      const listener = this.#listeners.get(address);
      if (signal.aborted || !agent.process.isAlive) return;
      if (listener === undefined || !listener.process.isAlive) {
        agent.process.post(() => reject(rpcError('connection-refused', { address })));
        return;
      }
      listener.process.post(() => {
        const pair = this.#createPair(agent, listener);
        try {
          listener.accept(pair.manager, agent.link);
        } catch (cause) {
          const error = cause instanceof RucheError ? cause : rpcError('connection-refused', { address, cause });
          agent.process.post(() => reject(error));
          return;
        }
        this.#pairs.push(pair);
        timeline.at(arrivalTime(listener.link, agent.link, timeline.now, random), () =>
          agent.process.post(() => resolve(pair.agent)),
        );
      }, HANDSHAKE_WEIGHT);
    });
  }

  #createPair(agent: Endpoint, manager: Endpoint): ConnectionPair {
    const { timeline, random, seams, trace, count } = this.#options;
    const shared = { timeline, random, onFault: (text: string) => count(`message ${text}`) };
    const received = (direction: string, message: AgentMessage | ManagerMessage) => {
      count(`message ${message.kind}`);
      if (message.kind === 'assignments' && message.assignments.keptRecords !== undefined)
        count('branch endpoint records resumed');
      trace(agent.link.name, `${direction} ${formatMessage(message)}`);
    };
    const up = new Channel({ ...shared, from: agent.link, to: manager.link, receiver: manager.process }, (item) =>
      managerEnd.receive(item),
    );
    const down = new Channel({ ...shared, from: manager.link, to: agent.link, receiver: agent.process }, (item) =>
      agentEnd.receive(item),
    );
    const agentEnd: ConnectionPair['agent'] = new ConnectionEnd({
      process: agent.process,
      encode: encodeAgentMessage,
      decode: decodeManagerMessage,
      intercept: seams.toManager,
      transmit: (item) => up.send(item),
      onReceived: (message) => received('<-', message),
    });
    const managerEnd: ConnectionPair['manager'] = new ConnectionEnd({
      process: manager.process,
      encode: encodeManagerMessage,
      decode: decodeAgentMessage,
      intercept: seams.toAgent,
      transmit: (item) => down.send(item),
      onReceived: (message) => received('->', message),
    });
    return { agent: agentEnd, manager: managerEnd, links: [agent.link, manager.link] };
  }

  #pruneClosed(): void {
    this.#pairs = this.#pairs.filter(({ agent, manager }) => !agent.isClosed || !manager.isClosed);
  }
}
