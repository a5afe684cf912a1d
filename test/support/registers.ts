import { setTimeout as delay } from 'node:timers/promises';
import type { Service } from '../../src/model/index.ts';
import { History } from '../sim/history/history.ts';
import { type ApiResponse, apiCall } from './api-call.ts';
import { SeededRandom } from './base/seeded-random.ts';
import { waitFor } from './command.ts';

const ABSENT = 'absent';
/** Number of registers in use at a time. It is small, so that clients contend. */
const ACTIVE_REGISTERS = 4;
/** After this many writes, a register is replaced by a new one, so that creation is tested throughout the run. */
const WRITES_PER_REGISTER = 25;
/** Pause between a client's operations, which leaves CPU time for the system under test. */
const PAUSE_MS = 20;

/** The result of reading a register from a manager. */
interface ReadResult {
  readonly value: string;
  readonly version: number;
}

/**
 * Clients that read and write registers through all managers and record a history for linearizability checking. A
 * register is a service without tasks, and its value is a label. Like `docker service update`, each write uses the
 * version that the client read before.
 */
export class Registers {
  readonly history = new History(ABSENT);
  readonly #managers: ReadonlyMap<string, string>;
  readonly #random: SeededRandom;
  /** Number of operations by manager and outcome. */
  readonly #counts = new Map<string, number>();
  /** Number of writes by register name. */
  readonly #writeCounts = new Map<string, number>();
  #lastValue = 0;

  /** @param managers Maps each manager's name to its socket path. */
  constructor(managers: ReadonlyMap<string, string>, seed: number) {
    this.#managers = managers;
    this.#random = new SeededRandom(seed);
  }

  /** Runs one client until the signal is aborted. An operation in flight is completed first. */
  async runClient(signal: AbortSignal, pauseMs = PAUSE_MS): Promise<void> {
    while (!signal.aborted) {
      const register = this.#pick();
      const current = await this.#read(register, this.#anyManager());
      if (current !== undefined && this.#random.below(2) === 0)
        await this.#write(register, this.#anyManager(), current);
      await delay(pauseMs);
    }
  }

  /** Reads every register from every manager. Throws if a manager does not respond in time. */
  async readAll(): Promise<void> {
    for (const register of this.#writeCounts.keys())
      for (const manager of this.#managers.keys())
        await waitFor(`${manager} returns ${register}`, () => this.#read(register, manager));
  }

  #anyManager(): string {
    return [...this.#managers.keys()][this.#random.below(this.#managers.size)] ?? '';
  }

  #pick(): string {
    const open = [...this.#writeCounts].filter(([, writes]) => writes < WRITES_PER_REGISTER).map(([name]) => name);
    if (open.length < ACTIVE_REGISTERS) {
      const name = `register${this.#writeCounts.size + 1}`;
      this.#writeCounts.set(name, 0);
      return name;
    }
    return open[this.#random.below(open.length)] ?? '';
  }

  async #read(register: string, manager: string): Promise<ReadResult | undefined> {
    const read = this.history.read(register, `a read by ${manager}`);
    const response = await this.#request(manager, 'GET', `/services/${register}`);
    const isFound = response?.status === 200;
    this.#count(manager, isFound || response?.status === 404 ? 'reads' : 'reads without a response');
    if (!isFound && response?.status !== 404) return undefined;
    const { Spec, Version } = (isFound ? response.body : {}) as Partial<Service>;
    const value = Spec?.Labels?.value ?? ABSENT;
    read.returned(value);
    return { value, version: Version?.Index ?? 0 };
  }

  async #write(register: string, manager: string, { value: from, version }: ReadResult): Promise<void> {
    this.#writeCounts.set(register, (this.#writeCounts.get(register) ?? 0) + 1);
    const to = String(++this.#lastValue);
    const write = this.history.write(register, `a write by ${manager}`, { from, to });
    const spec = {
      Name: register,
      Labels: { value: to },
      TaskTemplate: { ContainerSpec: { Image: 'busybox' } },
      Mode: { Replicated: { Replicas: 0 } },
    };
    const path = from === ABSENT ? '/services/create' : `/services/${register}/update?version=${version}`;
    const response = await this.#request(manager, 'POST', path, spec);
    const outcome = outcomeOf(response);
    this.#count(manager, `writes ${outcome}`);
    if (outcome !== 'unknown') write[outcome]();
  }

  #count(manager: string, label: string): void {
    const key = `${manager} ${label}`;
    this.#counts.set(key, (this.#counts.get(key) ?? 0) + 1);
  }

  /** Returns the managers that acknowledged no write. The history proves nothing about them. */
  managersWithoutWrites(): readonly string[] {
    return [...this.#managers.keys()].filter((manager) => !this.#counts.has(`${manager} writes done`));
  }

  /** Returns a summary of the operation counts by manager and outcome. */
  summary(): string {
    return [...this.#counts]
      .sort(([one], [other]) => one.localeCompare(other))
      .map(([label, count]) => `${label} ${count}`)
      .join(', ');
  }

  /** Returns `undefined` if the daemon exited before it responded. */
  async #request(manager: string, method: string, path: string, body?: unknown): Promise<ApiResponse | undefined> {
    try {
      return await apiCall(this.#managers.get(manager) ?? '', method, path, body);
    } catch (error) {
      // The daemon was not listening, so the request definitely had no effect.
      if (error instanceof Error && 'code' in error && ['ECONNREFUSED', 'ENOENT'].includes(String(error.code)))
        return { status: 502, body: '', bytes: Buffer.alloc(0), headers: {} };
      return undefined;
    }
  }
}

/** Every error except `outcome-unknown` guarantees that nothing was changed. */
function outcomeOf(response: ApiResponse | undefined): 'done' | 'rejected' | 'unknown' {
  if (response === undefined || JSON.stringify(response.body).includes('the outcome of the change is unknown'))
    return 'unknown';
  return response.status < 300 ? 'done' : 'rejected';
}
