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
const PAUSE_MS = { rush: 100, quiet: 1_000 };

/** One customer for each node, who places one order after another through that node's ingress, and repeats none. */
export class Customers {
  readonly acknowledged: AcknowledgedOrder[] = [];
  readonly failures: FailedRequest[] = [];
  demand: keyof typeof PAUSE_MS = 'quiet';
  readonly #lab: Lab;
  readonly #agent: Agent;

  constructor(lab: Lab, ca: string) {
    this.#lab = lab;
    this.#agent = new Agent({ ca, keepAlive: true });
  }

  /** Places orders until the signal is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    await Promise.all(this.#lab.hosts.map(({ name }) => this.#placeOrders(name, signal)));
  }

  async #placeOrders(host: string, signal: AbortSignal): Promise<void> {
    for (let serial = 1; !signal.aborted; serial++) {
      const startedAt = Date.now();
      const item = `${host}-${serial}`;
      try {
        const { id } = await this.#request<Order>(host, 'POST', `/orders?item=${item}`);
        this.acknowledged.push({ id, item, acknowledgedAt: Date.now() });
      } catch (error) {
        const code = String(errorCode(error) ?? messageOf(error));
        this.failures.push({ host, cause: code === 'ABORT_ERR' ? 'timeout' : code, startedAt, endedAt: Date.now() });
      }
      await delay(PAUSE_MS[this.demand]);
    }
  }

  async readOrders(): Promise<Order[]> {
    const orders: Order[] = [];
    for (;;) {
      const page = await this.#request<Order[]>('node1', 'GET', `/orders?after=${orders.at(-1)?.id ?? 0}`);
      if (page.length === 0) return orders;
      orders.push(...page);
    }
  }

  /** Returns the versions that the nodes serve. Each proxy gets enough requests to reach all replicas. */
  async servedVersions(maxReplicas: number): Promise<string[]> {
    const versions = new Set<string>();
    for (const { name } of this.#lab.hosts)
      for (let count = 0; count < 2 * maxReplicas; count++)
        versions.add((await this.#request<{ version: string }>(name, 'GET', '/')).version);
    return [...versions];
  }

  close(): void {
    this.#agent.destroy();
  }

  async #request<T>(name: string, method: string, path: string): Promise<T> {
    const host = labHostAddress(this.#lab, { name });
    const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
    const call = request({ host, method, path, signal, agent: this.#agent, headers: { host: DOMAIN } }).end();
    const [response] = (await once(call, 'response')) as [IncomingMessage];
    const body = await text(response);
    if (response.statusCode === (method === 'POST' ? 201 : 200)) return JSON.parse(body) as T;
    const sender = response.headers['content-type'] === 'application/json' ? 'the shop' : 'the proxy';
    throw new Error(`${response.statusCode} from ${sender}`);
  }
}
