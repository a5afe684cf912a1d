import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:fs';
import { type FileHandle, mkdtemp, open, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client } from './client.ts';

/** The least that an answer takes: a server of its own process that decides nothing, and a write of the call's own bytes on the disk. */
export class CallFloor {
  readonly client: Client;
  readonly #directory: string;
  readonly #server: ChildProcess;

  private constructor(directory: string, server: ChildProcess) {
    this.#directory = directory;
    this.#server = server;
    this.client = new Client(socketIn(directory));
  }

  /** `answer`: what it says to each GET. */
  static async open(answer: string): Promise<CallFloor> {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-bench-calls-'));
    const server = fork(import.meta.filename, [directory, answer]);
    await Promise.race([
      once(server, 'message'),
      once(server, 'exit').then(() => Promise.reject(new Error('the floor of calls ended'))),
    ]);
    return new CallFloor(directory, server);
  }

  async close(): Promise<void> {
    this.client.close();
    this.#server.kill();
    if (this.#server.exitCode === null && this.#server.signalCode === null) await once(this.#server, 'exit');
    await rm(this.#directory, { recursive: true });
  }
}

const socketIn = (directory: string) => join(directory, 'socket');

/** Answers a GET from memory, all else after its body is on the disk: appended in one step, as the daemon's log is. */
async function serve(directory: string, answer: string): Promise<void> {
  const file = await open(join(directory, 'log'), constants.O_WRONLY | constants.O_CREAT | constants.O_DSYNC, 0o600);
  const server = createServer((request, response) => {
    const chunks: Buffer[] = [];
    request.on('data', (chunk: Buffer) => chunks.push(chunk));
    request.on('end', async () => {
      if (request.method !== 'GET') await writeWhole(file, Buffer.concat(chunks));
      response.setHeader('Content-Type', 'application/json');
      response.end(request.method === 'GET' ? answer : '{"ID":"0000000000000000000000000"}\n');
    });
  });
  server.listen(socketIn(directory), () => process.send?.('listening'));
}

async function writeWhole(file: FileHandle, bytes: Buffer): Promise<void> {
  const { bytesWritten } = await file.write(bytes);
  if (bytesWritten !== bytes.length) throw new Error(`${bytesWritten} of ${bytes.length} bytes were written`);
}

const [, program, directory, answer] = process.argv;
if (program === import.meta.filename && directory !== undefined && answer !== undefined) await serve(directory, answer);
