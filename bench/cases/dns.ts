import { type ChildProcess, fork } from 'node:child_process';
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { join } from 'node:path';
import { alternate, type Bench } from '../runner/bench.ts';
import { type Result, summarise } from '../runner/statistics.ts';

/** Questions under way at a time: as many as wait in a socket without loss. */
const AT_ONCE = 64;
/** So long without an answer none is on its way, ms. */
const SILENCE_MS = 500;

const cases = [
  { name: 'service, questions a core', question: 'service500' },
  { name: 'tasks of a service, questions a core', question: 'tasks.service500' },
  { name: 'no such task, questions a core', question: `service500.1.${'a'.repeat(25)}` },
] as const;

/** For each second of the server's processor time. Who asks has a process of its own. */
export const bench: Bench = {
  name: 'dns',
  about: 'names of 1,000 services of 10 tasks each, asked for over UDP on loopback, beside a bare UDP echo',
  async *run({ quick, host, only, progress, signal }) {
    if (host !== undefined) return;
    const questions = quick ? 4_000 : 10_000;
    const [names, echo] = [await Server.start('names'), await Server.start('echo')];
    try {
      for (const { name, question } of cases) {
        if (signal.aborted || !name.includes(only ?? '')) continue;
        progress(name);
        const message = messageOf(question);
        const measure = () => names.rate(message, questions);
        const floor = () => echo.rate(message, questions);
        const { samples, floor: floors } = await alternate(quick ? 4 : 15, { measure, floor }, signal);
        yield summarise({ bench: 'dns', case: name, unit: '1/s' }, samples, floors) satisfies Result;
      }
    } finally {
      names.end();
      echo.end();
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

  static async start(kind: 'names' | 'echo'): Promise<Server> {
    const child = fork(join(import.meta.dirname, '../dns/server.ts'), [kind]);
    const [port]: number[] = await once(child, 'message');
    const socket = createSocket('udp4');
    await new Promise<void>((resolve) => socket.connect(port ?? 0, '127.0.0.1', resolve));
    return new Server(child, socket);
  }

  /** Answers in a second of its processor. */
  async rate(message: Buffer, questions: number): Promise<number> {
    const before = await this.#processorMs();
    await this.#ask(message, questions);
    return (questions / ((await this.#processorMs()) - before)) * 1_000;
  }

  #ask(message: Buffer, questions: number): Promise<void> {
    return new Promise((resolve) => {
      let answered = 0;
      const send = () => this.#socket.send(message);
      const sendMany = () => {
        for (let sent = 0; sent < AT_ONCE; sent++) send();
      };
      const take = () => {
        // Each answer makes a question: a kernel that is short of time may lose some, which are then asked again.
        alarm.refresh();
        if (++answered < questions) return send();
        clearTimeout(alarm);
        this.#socket.off('message', take);
        resolve();
      };
      const alarm = setTimeout(sendMany, SILENCE_MS);
      this.#socket.on('message', take);
      sendMany();
    });
  }

  async #processorMs(): Promise<number> {
    this.#process.send('processor');
    const [{ user, system }] = (await once(this.#process, 'message')) as [NodeJS.CpuUsage];
    return (user + system) / 1_000;
  }

  end(): void {
    this.#socket.close();
    this.#process.kill();
  }
}

function messageOf(name: string): Buffer {
  const labels = name.split('.').flatMap((label) => [label.length, ...Buffer.from(label)]);
  return Buffer.from([0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, ...labels, 0, 0, 1, 0, 1]);
}
