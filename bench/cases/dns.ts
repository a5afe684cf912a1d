import { type ChildProcess, fork } from 'node:child_process';
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { join } from 'node:path';
import { alternate, type Bench } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';

/** The number of queries in flight. A socket buffer holds this many without dropping any. */
const CONCURRENCY = 64;
/** After this many milliseconds without a response, the queries in flight are considered lost. */
const LOSS_TIMEOUT_MS = 500;

const cases = [
  { name: 'service name, queries per core', query: 'service500' },
  { name: 'tasks of a service, queries per core', query: 'tasks.service500' },
  { name: 'unknown task, queries per core', query: `service500.1.${'a'.repeat(25)}` },
] as const;

/** Measures DNS queries per second of server CPU time. The client and the server run in separate processes. */
export const bench: Bench = {
  name: 'dns',
  description:
    'DNS queries over UDP on loopback for 1,000 services with 10 tasks each; baseline: a plain UDP echo server',
  async *run({ quick, only, progress, signal }) {
    const queryCount = quick ? 4_000 : 10_000;
    const [dns, echo] = [await Server.start('dns'), await Server.start('echo')];
    try {
      for (const { name, query } of cases) {
        if (signal.aborted || !name.includes(only ?? '')) continue;
        progress(name);
        const message = encodeQuery(query);
        const measure = () => dns.rate(message, queryCount);
        const baseline = () => echo.rate(message, queryCount);
        const { samples, baseline: baselines } = await alternate(quick ? 4 : 15, { measure, baseline }, signal);
        yield summarize({ bench: 'dns', case: name, unit: '1/s' }, samples, baselines) satisfies Result;
      }
    } finally {
      dns.stop();
      echo.stop();
    }
  },
};

class Server {
  readonly #process: ChildProcess;
  readonly #socket: Socket;

  private constructor(process: ChildProcess, socket: Socket) {
    this.#process = process;
    this.#socket = socket;
  }

  static async start(kind: 'dns' | 'echo'): Promise<Server> {
    const child = fork(join(import.meta.dirname, '../dns/server.ts'), [kind]);
    const [port]: number[] = await once(child, 'message');
    const socket = createSocket('udp4');
    await new Promise<void>((resolve) => socket.connect(port ?? 0, '127.0.0.1', resolve));
    return new Server(child, socket);
  }

  /** Returns the number of responses per second of server CPU time. */
  async rate(message: Buffer, queryCount: number): Promise<number> {
    const before = await this.#cpuMs();
    await this.#sendQueries(message, queryCount);
    return (queryCount / ((await this.#cpuMs()) - before)) * 1_000;
  }

  #sendQueries(message: Buffer, queryCount: number): Promise<void> {
    return new Promise((resolve) => {
      let responses = 0;
      const send = () => this.#socket.send(message);
      const sendMany = () => {
        for (let sent = 0; sent < CONCURRENCY; sent++) send();
      };
      const onResponse = () => {
        // Each response triggers the next query. An overloaded kernel may drop packets, so the timer sends more queries
        // after a silence.
        timer.refresh();
        if (++responses < queryCount) return send();
        clearTimeout(timer);
        this.#socket.off('message', onResponse);
        resolve();
      };
      const timer = setTimeout(sendMany, LOSS_TIMEOUT_MS);
      this.#socket.on('message', onResponse);
      sendMany();
    });
  }

  async #cpuMs(): Promise<number> {
    this.#process.send('cpu-usage');
    const [{ user, system }] = (await once(this.#process, 'message')) as [NodeJS.CpuUsage];
    return (user + system) / 1_000;
  }

  stop(): void {
    this.#socket.close();
    this.#process.kill();
  }
}

function encodeQuery(name: string): Buffer {
  const labels = name.split('.').flatMap((label) => [label.length, ...Buffer.from(label)]);
  return Buffer.from([0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, ...labels, 0, 0, 1, 0, 1]);
}
