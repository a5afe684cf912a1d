import { setTimeout as delay } from 'node:timers/promises';
import type { Service } from '../../src/model/index.ts';
import { History } from '../sim/history/history.ts';
import { type ApiAnswer, apiCall } from './api-call.ts';
import { SeededRandom } from './base/seeded-random.ts';
import { until } from './command.ts';

const ABSENT = 'absent';
/** How many registers are worked on at a time: few, so that clients meet. */
const OPEN = 4;
/** Then another one takes its place, so that there are always new ones to be made. */
const WRITES = 25;
/** Between two operations of a client: what is tested needs the processor more than its clients do. */
const PAUSE_MS = 20;

/** What a manager shows of a register. */
interface Seen {
  readonly value: string;
  readonly version: number;
}

/**
 * Clients that read and write by way of all managers, and the history of what they were told. A register is a service without tasks, its
 * value a label; a write rests on what its client read before, as `docker service update` does.
 */
export class Registers {
  readonly history = new History(ABSENT);
  readonly #managers: ReadonlyMap<string, string>;
  readonly #random: SeededRandom;
  /** By manager and outcome, how many operations had it. */
  readonly #counts = new Map<string, number>();
  /** Writes to each, by name. */
  readonly #written = new Map<string, number>();
  #values = 0;

  /** `managers`: the socket of each, by name. */
  constructor(managers: ReadonlyMap<string, string>, seed: number) {
    this.#managers = managers;
    this.#random = new SeededRandom(seed);
  }

  /** One client at work until it is told to stop; it ends with the answer it waits for. */
  async work(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const register = this.#pick();
      const seen = await this.#read(register, this.#anyManager());
      if (seen !== undefined && this.#random.below(2) === 0) await this.#write(register, this.#anyManager(), seen);
      await delay(PAUSE_MS);
    }
  }

  /** Reads all registers on all managers, each of which must answer soon. */
  async readAll(): Promise<void> {
    for (const register of this.#written.keys())
      for (const manager of this.#managers.keys())
        await until(`${manager} shows ${register}`, () => this.#read(register, manager));
  }

  #anyManager(): string {
    return [...this.#managers.keys()][this.#random.below(this.#managers.size)] ?? '';
  }

  #pick(): string {
    const open = [...this.#written].filter(([, writes]) => writes < WRITES).map(([name]) => name);
    if (open.length < OPEN) {
      const name = `register${this.#written.size + 1}`;
      this.#written.set(name, 0);
      return name;
    }
    return open[this.#random.below(open.length)] ?? '';
  }

  async #read(register: string, manager: string): Promise<Seen | undefined> {
    const read = this.history.read(register, `a read by ${manager}`);
    const answer = await this.#ask(manager, 'GET', `/services/${register}`);
    const isShown = answer?.status === 200;
    this.#count(manager, isShown || answer?.status === 404 ? 'reads' : 'reads without answer');
    if (!isShown && answer?.status !== 404) return undefined;
    const { Spec, Version } = (isShown ? answer.body : {}) as Partial<Service>;
    const value = Spec?.Labels?.value ?? ABSENT;
    read.saw(value);
    return { value, version: Version?.Index ?? 0 };
  }

  async #write(register: string, manager: string, { value: from, version }: Seen): Promise<void> {
    this.#written.set(register, (this.#written.get(register) ?? 0) + 1);
    const to = String(++this.#values);
    const write = this.history.write(register, `a write by ${manager}`, { from, to });
    const spec = {
      Name: register,
      Labels: { value: to },
      TaskTemplate: { ContainerSpec: { Image: 'busybox' } },
      Mode: { Replicated: { Replicas: 0 } },
    };
    const path = from === ABSENT ? '/services/create' : `/services/${register}/update?version=${version}`;
    const answer = await this.#ask(manager, 'POST', path, spec);
    const outcome = outcomeOf(answer);
    this.#count(manager, `writes ${outcome}`);
    if (outcome !== 'unknown') write[outcome]();
  }

  #count(manager: string, what: string): void {
    const key = `${manager} ${what}`;
    this.#counts.set(key, (this.#counts.get(key) ?? 0) + 1);
  }

  /** The managers that have acknowledged no write: a history says nothing of them. */
  withoutWrites(): readonly string[] {
    return [...this.#managers.keys()].filter((manager) => !this.#counts.has(`${manager} writes done`));
  }

  /** How many operations each manager had, by what became of them. */
  counted(): string {
    return [...this.#counts]
      .sort(([one], [other]) => one.localeCompare(other))
      .map(([what, count]) => `${what} ${count}`)
      .join(', ');
  }

  /** Nothing where the daemon ended before it answered. */
  async #ask(manager: string, method: string, path: string, body?: unknown): Promise<ApiAnswer | undefined> {
    try {
      return await apiCall(this.#managers.get(manager) ?? '', method, path, body);
    } catch (error) {
      // Nobody was there to hear it.
      if (error instanceof Error && 'code' in error && ['ECONNREFUSED', 'ENOENT'].includes(String(error.code)))
        return { status: 502, body: '', headers: {} };
      return undefined;
    }
  }
}

/** All errors but one promise that nothing was changed. */
function outcomeOf(answer: ApiAnswer | undefined): 'done' | 'refused' | 'unknown' {
  if (answer === undefined || JSON.stringify(answer.body).includes('it is not known whether')) return 'unknown';
  return answer.status < 300 ? 'done' : 'refused';
}
