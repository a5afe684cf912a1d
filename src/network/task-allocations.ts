import type { PortConfig, TaskId } from '../model/index.ts';
import { networkError } from './errors.ts';
import { ALONE_ADDRESSES, aloneAddress } from './plan/default-bridge.ts';
import type { OwnTasks } from './plan/desired-state.ts';
import { freePort } from './ports/port-binder.ts';
import type { PortClaims } from './ports/reservations.ts';

const MOST_TRIES = 10;

/** What an earlier process gave to tasks. */
export interface LeftTasks extends OwnTasks {
  /** Addresses that containers were made with, and that their hostnames lead to; also of those that have no link now, as after a reboot. */
  readonly promised?: ReadonlyMap<TaskId, string>;
  /** Ports that containers were made with which do not run. They are not held meanwhile: most of these tasks have ended. */
  readonly promisedPorts?: ReadonlyMap<TaskId, readonly PortConfig[]>;
}

/**
 * What a node gives to its tasks by itself: ports of the machine, and an address to who is in no network. It lasts until the task is released; the kernel and the engine remember it for the next process.
 */
export class TasksOfNode implements OwnTasks {
  readonly alone = new Map<TaskId, string>();
  readonly hostPorts = new Map<TaskId, readonly PortConfig[]>();
  readonly #claims: Pick<PortClaims, 'claim' | 'restore' | 'release'>;
  readonly #choose: (protocol: string) => Promise<number>;
  readonly #taken = new Set<string>();
  /** Kept for tasks that may start again; they count as taken. */
  readonly #promised = new Map<TaskId, string>();
  #promisedPorts = new Map<TaskId, readonly PortConfig[]>();
  /** From the first task that is in no network until `endReadiness`. */
  isReady = false;
  #lastAddress = 0;

  /** `choose` finds a port that is free. */
  constructor(claims: Pick<PortClaims, 'claim' | 'restore' | 'release'>, choose = freePort) {
    this.#claims = claims;
    this.#choose = choose;
  }

  /** What an earlier process gave to tasks that are still there. A port that a program took in between leads to its task all the same. */
  restore({ alone, hostPorts, promised, promisedPorts }: LeftTasks): void {
    for (const [id, address] of alone) this.#keep(id, address);
    for (const [id, address] of promised ?? []) {
      if (this.#taken.has(address) || alone.has(id)) continue;
      this.#promised.set(id, address);
      this.#taken.add(address);
    }
    for (const [id, ports] of hostPorts) this.#restorePorts(id, ports);
    this.#promisedPorts = new Map(promisedPorts);
  }

  /** Its container runs, maybe by a start that an earlier process asked for: then nobody asks for its ports any more. */
  noteRunning(id: TaskId): void {
    const ports = this.#promisedPorts.get(id);
    if (ports !== undefined) this.#restorePorts(id, ports);
  }

  /** Its address, the same each time. One that was given back is the last to be given again: there may be answers on their way to its old owner. */
  giveAddress(id: TaskId): string {
    const address = this.alone.get(id) ?? this.#promised.get(id) ?? this.#freeAddress();
    this.#keep(id, address);
    return address;
  }

  /** The ports with their numbers; those without one get that of the task's container, else one that is free. All or none: rejects with `host-port-taken`. */
  async givePorts(id: TaskId, wanted: readonly PortConfig[]): Promise<readonly PortConfig[]> {
    const had = this.hostPorts.get(id);
    if (had !== undefined || wanted.length === 0) return had ?? [];
    const given: PortConfig[] = [];
    try {
      for (const port of this.#promisedPorts.get(id) ?? wanted) given.push(await this.#give(id, port));
    } catch (error) {
      this.#claims.release(given.map(nameOf));
      throw error;
    }
    this.hostPorts.set(id, given);
    return given;
  }

  /** Whether there was something to take back. */
  release(id: TaskId): boolean {
    this.#claims.release((this.hostPorts.get(id) ?? []).map(nameOf));
    this.#taken.delete(this.alone.get(id) ?? this.#promised.get(id) ?? '');
    this.#promised.delete(id);
    this.#promisedPorts.delete(id);
    const [hadPorts, hadAddress] = [this.hostPorts.delete(id), this.alone.delete(id)];
    return hadPorts || hadAddress;
  }

  /** No more tasks are to come. */
  endReadiness(): void {
    this.isReady = false;
  }

  #restorePorts(id: TaskId, ports: readonly PortConfig[]): void {
    this.hostPorts.set(id, ports);
    for (const port of ports) this.#claims.restore(id, nameOf(port));
  }

  #freeAddress(): string {
    if (this.#taken.size >= ALONE_ADDRESSES) throw networkError('node-addresses-taken');
    do this.#lastAddress = (this.#lastAddress + 1) % ALONE_ADDRESSES;
    while (this.#taken.has(aloneAddress(this.#lastAddress)));
    return aloneAddress(this.#lastAddress);
  }

  #keep(id: TaskId, address: string): void {
    this.isReady = true;
    this.alone.set(id, address);
    this.#taken.add(address);
  }

  async #give(id: TaskId, port: PortConfig): Promise<PortConfig> {
    const { Protocol = 'tcp', PublishedPort = 0 } = port;
    // Who else looks for a free port may find the same.
    for (let left = PublishedPort === 0 ? MOST_TRIES : 1; left > 0; left--) {
      const given = { ...port, Protocol, PublishedPort: PublishedPort || (await this.#choose(Protocol)) };
      if ((await this.#claims.claim(id, [nameOf(given)])).size === 0) return given;
    }
    throw networkError('host-port-taken', { port: PublishedPort, protocol: Protocol });
  }
}

function nameOf({ Protocol = 'tcp', PublishedPort = 0 }: PortConfig): string {
  return `${Protocol}/${PublishedPort}`;
}
