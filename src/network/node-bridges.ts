import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { messageOf, type RucheError, Semaphore } from '../base/index.ts';
import type { EndpointRecord, NodeId, TaskId } from '../model/index.ts';
import { COMMAND } from '../model/index.ts';
import { osError, replaceFile } from '../os/index.ts';
import { networkError } from './errors.ts';
import type { NodeNetworksOptions } from './node-networks.ts';
import { type BridgeContext, type BridgeLeases, displacedTasks, withBridges } from './plan/bridges.ts';

// File format: {"version":1,"leases":{NETWORK:{"pools":…,"tasks":…}}}
const VERSION = 1;

type NodeBridgesOptions = Omit<BridgeContext, 'nodeId'> & Pick<NodeNetworksOptions, 'log'>;

/**
 * Allocates subnets and addresses for this node's bridge networks. The leases are persisted, because containers are
 * created with their addresses and keep them across a reboot.
 */
export class NodeBridges {
  readonly #path: string;
  readonly #options: NodeBridgesOptions;
  #leases: BridgeLeases;
  #errors: ReadonlyMap<TaskId, RucheError> = new Map();
  #lastWritten: string;
  readonly #mutex = new Semaphore(1);

  private constructor(path: string, options: NodeBridgesOptions, leases: BridgeLeases) {
    this.#path = path;
    this.#options = options;
    this.#leases = leases;
    this.#lastWritten = this.#serialize();
  }

  /** Loads the leases from `path`, if it exists. Rejects with `state-unreadable`. */
  static async open(path: string, options: NodeBridgesOptions): Promise<NodeBridges> {
    if (!existsSync(path)) return new NodeBridges(path, options, {});
    try {
      const { version, leases } = JSON.parse(await readFile(path, 'utf8'));
      if (version !== VERSION) throw new Error(`unsupported format version ${version}, expected ${VERSION}`);
      return new NodeBridges(path, options, leases);
    } catch (cause) {
      throw osError('state-unreadable', { file: path, reason: messageOf(cause), cause });
    }
  }

  /** Returns the managers' records with this node's bridge networks added. See `withBridges`. */
  addBridgeRecords(
    managerRecords: ReadonlyMap<string, EndpointRecord>,
    nodeId: NodeId,
  ): ReadonlyMap<string, EndpointRecord> {
    const { records, leases, errors } = withBridges(managerRecords, this.#leases, { ...this.#options, nodeId });
    const tasks = displacedTasks(this.#leases, { leases, errors });
    if (tasks.length > 0)
      this.#options.log.warn(
        { tasks, advice: COMMAND.restart },
        "bridge subnet conflicts with a swarm network; the bridge's tasks lost their addresses",
      );
    this.#leases = leases;
    this.#errors = errors;
    return records;
  }

  /** Resolves when the task's addresses are persisted. Rejects if the task cannot be attached to one of its bridges. */
  async confirm(taskId: TaskId): Promise<void> {
    const error = this.#errors.get(taskId);
    if (error !== undefined) throw error;
    if (!Object.values(this.#leases).some(({ tasks }) => taskId in tasks)) return;
    await this.flush();
  }

  /** Resolves when all allocations and releases are persisted. */
  async flush(): Promise<void> {
    await this.#mutex.run(() => this.#write());
  }

  async #write(): Promise<void> {
    const text = this.#serialize();
    try {
      if (text !== this.#lastWritten) await replaceFile(this.#path, text);
    } catch (cause) {
      throw networkError('agent-state-write-failed', { reason: messageOf(cause), cause });
    }
    this.#lastWritten = text;
  }

  #serialize(): string {
    return JSON.stringify({ version: VERSION, leases: this.#leases });
  }
}
