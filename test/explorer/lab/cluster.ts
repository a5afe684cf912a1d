/** A lab of three managers, on which the explorer runs the real `ruche` and `docker` programs. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { get } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fetchApi } from '../../../src/client/index.ts';
import { labHostAddress } from '../../../src/lab/plan/names.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { importOfficialPostgres } from '../../support/database-images.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import {
  type Cluster,
  COMMAND_LIMIT_MS,
  grantsOf,
  type Invocation,
  type Outcome,
  type Page,
  type Request,
  type Response,
  type StoreKind,
} from '../cluster.ts';
import { playEpisode, type Result } from '../episode.ts';
import { VISITOR } from '../project.ts';
import type { Scenario } from '../scenario.ts';
import { applicationArchive } from './image.ts';

const RUCHE = join(import.meta.dirname, '../../../dist/ruche.mjs');
const ENDPOINT_PORT = 8443;
const FIRST_PUBLISHED_PORT = 14_000;
/** Longer than a request waits for a task. */
const REQUEST_TIMEOUT_MS = 45_000;
const CONNECT_TIMEOUT_MS = 2_000;

export class LabCluster implements Cluster, AsyncDisposable {
  readonly nodes: readonly string[];
  readonly store: StoreKind;
  readonly #swarm: LabSwarm;
  readonly #archive: Buffer;
  readonly #images = new Map<string, Promise<unknown>>();
  readonly #tokens = new Map<string, string>();
  #fingerprint = '';
  #absentNode: string | undefined;
  #episodeCount = 0;

  private constructor(swarm: LabSwarm, store: StoreKind, archive: Buffer) {
    this.#swarm = swarm;
    this.#archive = archive;
    this.nodes = swarm.hosts;
    this.store = store;
  }

  static async start(store: StoreKind): Promise<LabCluster> {
    const archive = await applicationArchive(store === 'postgres');
    const swarm = await LabSwarm.up('explorer', { managers: 3, workers: 0 });
    const cluster = new LabCluster(swarm, store, archive);
    try {
      if (store === 'postgres') await importOfficialPostgres(cluster.#socket, 15);
      const enabled = await cluster.#administer(`endpoint enable --port ${ENDPOINT_PORT}`);
      cluster.#fingerprint = /sha256:\w+/.exec(enabled)?.[0] ?? '';
      return cluster;
    } catch (error) {
      await swarm.down();
      throw error;
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#swarm.down();
  }

  /** Plays a scenario on a new stack, which it then removes. */
  async play(scenario: Scenario): Promise<Result> {
    const number = ++this.#episodeCount;
    const stack = `shop${number}`;
    const result = await playEpisode(this, scenario, { stack, publishedPort: FIRST_PUBLISHED_PORT + number });
    const stacks = await this.read<ReadonlyArray<{ readonly Name: string }>>('/ruche/v1/stacks');
    for (const { Name } of stacks) await this.#administer(`stack rm --yes --volumes ${Name}`);
    return result;
  }

  now(): number {
    return Date.now();
  }

  sleep(delayMs: number): Promise<void> {
    return sleep(delayMs);
  }

  async addImage(version: string): Promise<void> {
    const variables = `ENV PATH=/bin VERSION=${version}${this.store === 'postgres' ? ' DATABASE=postgres' : ''}`;
    const words = ['-H', `unix://${this.#socket}`, 'import', '--change', variables, '-', `explorer:${version}`];
    await this.#images.getOrInsertComputed(version, () => succeed('docker', words, { input: this.#archive }));
  }

  async addUsers(stack: string, neighborStack: string): Promise<void> {
    for (const user of ['operator', 'viewer', 'neighbor'] as const) {
      const Name = `${stack}-${user}`;
      await fetchApi(this.#socket, '/ruche/v1/users', { body: { Name, Grants: grantsOf(user, stack, neighborStack) } });
      this.#tokens.set(user, await this.#administer(`token create laptop --user ${Name}`));
    }
  }

  async run({ line, directory, user, variables, killAfterMs }: Invocation): Promise<Outcome> {
    const [program = '', ...words] = line.split(' ');
    const login = {
      RUCHE_URL: `https://${this.#address}:${ENDPOINT_PORT}`,
      RUCHE_TOKEN: this.#tokens.get(user),
      RUCHE_FINGERPRINT: this.#fingerprint,
    };
    const connection = user === 'admin' ? { DOCKER_HOST: `unix://${this.#socket}` } : login;
    if (program === 'docker' && user !== 'admin') throw new Error('only the administrator has a docker context');
    const child = spawn(
      program === 'ruche' ? process.execPath : program,
      program === 'ruche' ? [RUCHE, ...words] : words,
      {
        cwd: directory,
        env: { PATH: process.env.PATH, HOME: directory, ...connection, ...variables },
        stdio: ['ignore', 'pipe', 'pipe'],
        timeout: killAfterMs ?? COMMAND_LIMIT_MS,
        killSignal: 'SIGKILL',
      },
    );
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding('utf8').on('data', (chunk: string) => {
        output += chunk;
      });
    const [status] = await once(child, 'close');
    return { status: status ?? (killAfterMs === undefined ? 'hangs' : 'killed'), output };
  }

  async visit({ host, hasPassword, row }: Request): Promise<Response> {
    const request = get({
      host: this.#address,
      path: `/?${row ?? ''}`,
      headers: { host },
      agent: false,
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
      ...(hasPassword && { auth: `${VISITOR.name}:${VISITOR.password}` }),
    });
    try {
      const [response] = await once(request, 'response');
      const body = await text(response);
      if (response.statusCode === 401) return 'denied';
      return response.statusCode === 200 ? parsePage(body) : 'failed';
    } catch {
      // A visitor cannot tell the reasons apart either.
      return 'failed';
    }
  }

  async isOpen(port: number): Promise<boolean> {
    const services =
      await this.read<ReadonlyArray<{ Endpoint?: { Ports?: Array<{ PublishedPort: number }> } }>>('/services');
    // The port of a stopped store refuses connections, although it is published.
    if (services.some(({ Endpoint }) => Endpoint?.Ports?.some(({ PublishedPort }) => PublishedPort === port)))
      return true;
    const socket = connect({ host: this.#address, port, signal: AbortSignal.timeout(CONNECT_TIMEOUT_MS) });
    const [attempt] = await Promise.allSettled([once(socket, 'connect')]);
    socket.destroy();
    return attempt.status === 'fulfilled';
  }

  read<Body>(path: string): Promise<Body> {
    // An election can follow an outage.
    return waitFor(`a manager serves ${path}`, () => fetchApi<Body>(this.#socket, path));
  }

  async outage(node: string, forMs: number): Promise<void> {
    this.#absentNode = node;
    await this.#administer(`lab kill --lab ${this.#swarm.lab.name} ${node}`);
    await sleep(forMs);
    await this.#swarm.start(node);
    await this.#swarm.waitUntilRejoined(node);
    this.#absentNode = undefined;
  }

  #administer(line: string): Promise<string> {
    const env = { DOCKER_HOST: `unix://${this.#socket}` };
    return succeed(process.execPath, [RUCHE, ...line.split(' ')], { env, timeoutMs: COMMAND_LIMIT_MS });
  }

  /** Clients and visitors turn to the first node that runs. */
  get #node(): string {
    return this.nodes.find((node) => node !== this.#absentNode) ?? '';
  }

  get #socket(): string {
    return this.#swarm.socketOf(this.#node);
  }

  get #address(): string {
    return labHostAddress(this.#swarm.lab, { name: this.#node });
  }
}

function parsePage(body: string): Page {
  const [project = '', version = '', mode = '', key = '', entries = '', files = ''] = body.trim().split('|');
  const numbers = (list: string) => (list.match(/-?\d+/g) ?? []).map(Number);
  return {
    project,
    version,
    mode,
    key: Number(key),
    entries: numbers(entries),
    files: files === 'none' ? undefined : numbers(files),
  };
}
