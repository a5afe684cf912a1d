import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { messageOf } from '../../../src/base/index.ts';
import { type Lab, labHostAddress } from '../../../src/lab/index.ts';
import { errorCode } from '../../../src/os/index.ts';
import type { AcknowledgedOrder, FailedRequest, Order } from './verdicts.ts';

const DOMAIN = 'shop.example.com';
/** It is longer than the shop's own timeout for queries, so that a slow database is reported as such. */
const REQUEST_TIMEOUT_MS = 10_000;
const INTERVAL_MS = { rush: 25, quiet: 200 };

/** Places orders through the floating address, and repeats none. The orders overlap, so that an outage does not lower their rate. */
export class Customers {
  readonly acknowledged: AcknowledgedOrder[] = [];
  readonly failures: FailedRequest[] = [];
  demand: keyof typeof INTERVAL_MS = 'quiet';
  readonly #lab: Lab;
  readonly #address: string;
  readonly #agent: Agent;

  constructor(lab: Lab, address: string, ca: string) {
    this.#address = address;
    this.#lab = lab;
    this.#agent = new Agent({ ca, keepAlive: true });
  }

  /** Places orders until the signal is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const orders: Promise<void>[] = [];
    while (!signal.aborted) {
      orders.push(this.#placeOrder(`item-${orders.length}`));
      await delay(INTERVAL_MS[this.demand]);
    }
    await Promise.all(orders);
  }

  async #placeOrder(item: string): Promise<void> {
    const startedAt = Date.now();
    try {
      const { id } = await this.#request<Order>(this.#address, 'POST', `/orders?item=${item}`);
      this.acknowledged.push({ id, item, acknowledgedAt: Date.now() });
    } catch (error) {
      const code = String(errorCode(error) ?? messageOf(error));
      this.failures.push({ cause: code === 'ABORT_ERR' ? 'timeout' : code, startedAt, endedAt: Date.now() });
    }
  }

  async readOrders(): Promise<Order[]> {
    const orders: Order[] = [];
    for (;;) {
      const page = await this.#request<Order[]>(this.#address, 'GET', `/orders?after=${orders.at(-1)?.id ?? 0}`);
      if (page.length === 0) return orders;
      orders.push(...page);
    }
  }

  /** Returns the versions that the nodes serve. Each proxy gets enough requests to reach all replicas. */
  async servedVersions(maxReplicas: number): Promise<string[]> {
    const versions = new Set<string>();
    for (const address of this.#lab.hosts.map((host) => labHostAddress(this.#lab, host)))
      for (let count = 0; count < 2 * maxReplicas; count++)
        versions.add((await this.#request<{ version: string }>(address, 'GET', '/')).version);
    return [...versions];
  }

  close(): void {
    this.#agent.destroy();
  }

  async #request<T>(host: string, method: string, path: string): Promise<T> {
    const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
    const call = request({ host, method, path, signal, agent: this.#agent, headers: { host: DOMAIN } }).end();
    const [response] = (await once(call, 'response')) as [IncomingMessage];
    const body = await text(response);
    if (response.statusCode === (method === 'POST' ? 201 : 200)) return JSON.parse(body) as T;
    const sender = response.headers['content-type'] === 'application/json' ? 'the shop' : 'the proxy';
    throw new Error(`${response.statusCode} from ${sender}`);
  }
}
