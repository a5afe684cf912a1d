import type { ClientRequest, OutgoingHttpHeaders } from 'node:http';
import { Agent, request } from 'node:https';
import { setTimeout as delay } from 'node:timers/promises';
import { callApi, fetchApi } from '../../client/index.ts';
import { v1 } from '../../contract/index.ts';
import { labError } from '../errors.ts';
import type { Host, Lab } from '../plan/lab.ts';
import { hostPaths, labHostAddress } from '../plan/names.ts';

const CHECK_INTERVAL_MS = 1_000;
const CHECK_TIMEOUT_MS = 10_000;
/** The administrator that a login link logs in as. */
const USER = 'lab';
const TOKEN_SECONDS = 12 * 3_600;

/** The HTTPS endpoint of one of the lab's managers. It moves to another manager when that one fails or loses quorum. */
export class Upstream {
  readonly #lab: Lab;
  readonly #port: number;
  readonly #agent: Agent;
  #host: Host | undefined;

  private constructor(lab: Lab, host: Host, port: number, ca: string) {
    this.#lab = lab;
    this.#host = host;
    this.#port = port;
    this.#agent = new Agent({ keepAlive: true, ca, servername: 'localhost' });
  }

  /** Enables the cluster's HTTPS endpoint, and follows the managers until `signal` is aborted. */
  static async connect(lab: Lab, signal: AbortSignal): Promise<Upstream> {
    const host = await findManager(lab, undefined);
    if (host === undefined) throw labError('lab-no-manager');
    const body = { Enabled: true };
    const endpoint = await fetchApi(hostPaths(lab, host).socket, v1('POST /endpoint', { body }));
    if (endpoint.Error !== undefined || endpoint.CACertificate === undefined) {
      const reason = endpoint.Error ?? `the endpoint has its own certificate, so open ${endpoint.URLs[0]} instead`;
      throw labError('lab-dashboard-failed', { reason });
    }
    const upstream = new Upstream(lab, host, endpoint.Port, endpoint.CACertificate);
    void upstream.#follow(signal);
    return upstream;
  }

  /** Starts a request. Throws `lab-no-manager` if no manager is running. */
  request(method: string, path: string, headers: OutgoingHttpHeaders): ClientRequest {
    const host = labHostAddress(this.#lab, this.#requireHost());
    return request({ agent: this.#agent, host, port: this.#port, method, path, headers });
  }

  /** Returns a new API token of the lab's administrator, and creates that user if necessary. */
  async createToken(): Promise<string | undefined> {
    const { socket } = hostPaths(this.#lab, this.#requireHost());
    if (!(await callApi(socket, v1('GET /users/{id}', { id: USER }))).ok)
      await fetchApi(socket, v1('POST /users', { body: { Name: USER, Grants: [{ Role: 'admin' }] } }));
    const body = { Name: `dashboard-${Date.now()}`, User: USER, TTLSeconds: TOKEN_SECONDS };
    return (await fetchApi(socket, v1('POST /credentials', { body }))).Token;
  }

  #requireHost(): Host {
    if (this.#host === undefined) throw labError('lab-no-manager');
    return this.#host;
  }

  async #follow(signal: AbortSignal): Promise<void> {
    signal.addEventListener('abort', () => this.#agent.destroy());
    while (!signal.aborted) {
      const host = await findManager(this.#lab, this.#host);
      // A host that has lost power does not close its connections.
      if (host !== this.#host) this.#agent.destroy();
      this.#host = host;
      await delay(CHECK_INTERVAL_MS, undefined, { ref: false });
    }
  }
}

/** Returns a manager that has a leader, or else any running manager. Among equals, it prefers `current`. */
async function findManager(lab: Lab, current: Host | undefined): Promise<Host | undefined> {
  let leaderless: Host | undefined;
  for (const host of new Set(current ? [current, ...lab.hosts] : lab.hosts)) {
    // The request fails on workers and on hosts that are down.
    const status = await fetchApi(hostPaths(lab, host).socket, v1('GET /status'), {
      timeoutMs: CHECK_TIMEOUT_MS,
    }).catch(() => undefined);
    if (status?.Quorum.Available) return host;
    if (status !== undefined) leaderless ??= host;
  }
  return leaderless;
}
