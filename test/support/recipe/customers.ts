import { randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { waitFor } from '../command.ts';
import { statusOf } from '../ingress/client.ts';
import { RECOVERY_TIMEOUT_MS } from './database.ts';

const ORDER_INTERVAL_MS = 250;
/** So many orders in a row reach every task of the shop. */
const STREAK = 8;

interface Order {
  readonly item: string;
  acknowledgedAt?: number;
}

/** Places orders through one address at a fixed rate. They have no timeout, so a late acknowledgment counts too. */
export class Customers {
  readonly #orders: Order[] = [];
  readonly #stopped = new AbortController();
  readonly #timer: NodeJS.Timeout;

  constructor(address: string) {
    setMaxListeners(0, this.#stopped.signal);
    this.#timer = setInterval(() => void this.#order(address), ORDER_INTERVAL_MS);
  }

  get acknowledged(): string[] {
    return this.#orders.filter(({ acknowledgedAt }) => acknowledgedAt).map(({ item }) => item);
  }

  /** Waits until a series of new orders has succeeded. */
  async waitForService(): Promise<void> {
    const first = this.#orders.length;
    const outcomes = () => this.#orders.slice(first).map(({ acknowledgedAt }) => (acknowledgedAt ? '+' : '-'));
    await waitFor('orders succeed', async () => outcomes().join('').includes('+'.repeat(STREAK)), RECOVERY_TIMEOUT_MS);
  }

  /** Returns the longest time without an acknowledgment since an instant of `performance.now()`, in milliseconds. */
  longestPause(since: number): number {
    const times = this.#orders.flatMap(({ acknowledgedAt = 0 }) => (acknowledgedAt > since ? acknowledgedAt : []));
    times.sort((a, b) => a - b);
    return Math.max(...[...times, performance.now()].map((time, at) => time - (times[at - 1] ?? since)));
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#stopped.abort();
  }

  async #order(host: string): Promise<void> {
    const order: Order = { item: randomUUID() };
    this.#orders.push(order);
    const request = { name: 'shop.test', host, method: 'POST', path: `/orders?item=${order.item}` };
    if ((await statusOf({ ...request, signal: this.#stopped.signal })) === 201)
      order.acknowledgedAt = performance.now();
  }
}
