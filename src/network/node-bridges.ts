import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { messageOf, type RucheError, Semaphore } from '../base/index.ts';
import type { NetworkFact, NodeId, TaskId } from '../model/index.ts';
import { osError, replaceFile } from '../os/index.ts';
import { networkError } from './errors.ts';
import type { NodeNetworksOptions } from './node-networks.ts';
import { type BridgeLeases, type BridgeSurroundings, displacedTasks, withBridges } from './plan/bridges.ts';

// {"version":1,"leases":{NETWORK:{"pools":…,"tasks":…}}}
const VERSION = 1;

type Surroundings = Omit<BridgeSurroundings, 'nodeId'> & Pick<NodeNetworksOptions, 'log'>;

/** The bridges of this node. What it gave out there stands in a file: containers are made with their addresses, and keep them over a reboot. */
export class NodeBridges {
  readonly #path: string;
  readonly #surroundings: Surroundings;
  #leases: BridgeLeases;
  #refusals: ReadonlyMap<TaskId, RucheError> = new Map();
  #written: string;
  readonly #mutex = new Semaphore(1);

  private constructor(path: string, surroundings: Surroundings, leases: BridgeLeases) {
    this.#path = path;
    this.#surroundings = surroundings;
    this.#leases = leases;
    this.#written = this.#text();
  }

  /** Rejects with `state-unreadable`. */
  static async open(path: string, surroundings: Surroundings): Promise<NodeBridges> {
    if (!existsSync(path)) return new NodeBridges(path, surroundings, {});
    try {
      const { version, leases } = JSON.parse(await readFile(path, 'utf8'));
      if (version !== VERSION) throw new Error(`it has format ${version}, not ${VERSION}`);
      return new NodeBridges(path, surroundings, leases);
    } catch (cause) {
      throw osError('state-unreadable', { file: path, reason: messageOf(cause), cause });
    }
  }

  /** What the managers told, as this node is to plan it: see `withBridges`. */
  complete(told: ReadonlyMap<string, NetworkFact>, nodeId: NodeId): ReadonlyMap<string, NetworkFact> {
    const { facts, leases, refusals } = withBridges(told, this.#leases, { ...this.#surroundings, nodeId });
    const tasks = displacedTasks(this.#leases, { leases, refusals });
    if (tasks.length > 0)
      this.#surroundings.log.warn(
        { tasks, advice: 'docker service update --force' },
        'a bridge gave way to a network of the swarm: its tasks lost their addresses',
      );
    this.#leases = leases;
    this.#refusals = refusals;
    return facts;
  }

  /** Resolves when what the task was given is durable. Rejects where it can't be in one of its bridges. */
  async confirm(taskId: TaskId): Promise<void> {
    const refusal = this.#refusals.get(taskId);
    if (refusal !== undefined) throw refusal;
    if (!Object.values(this.#leases).some(({ tasks }) => taskId in tasks)) return;
    await this.durable();
  }

  /** Resolves when all that was given out, or taken back, is. */
  async durable(): Promise<void> {
    await this.#mutex.run(() => this.#write());
  }

  async #write(): Promise<void> {
    const text = this.#text();
    try {
      if (text !== this.#written) await replaceFile(this.#path, text);
    } catch (cause) {
      throw networkError('agent-state-unwritten', { reason: messageOf(cause), cause });
    }
    this.#written = text;
  }

  #text(): string {
    return JSON.stringify({ version: VERSION, leases: this.#leases });
  }
}
